// Package join implements the invitation with which a new host joins a cluster, and assembles the
// files that the host receives: its configuration, the passwords and the files that they refer to.
//
// It opens no connection and writes no file. The data that the cluster stores is not sufficient to
// join: the secret is only in the invitation, and it encrypts the new node's key. The private keys
// of this node and of the certificate authority are never among the files.
package join

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/baton-db/baton/internal/core/cluster"
)

// schema is the version of what this package stores and writes.
const schema = 1

// DefaultPort is where agents speak with each other unless the configuration says
// otherwise; a word leaves it out.
const DefaultPort = 7481

// Fingerprint is the SHA-256 of the public key of a cluster's authority.
type Fingerprint [sha256.Size]byte

// Word is what a person carries to the new host.
type Word struct {
	Secret    string
	Authority Fingerprint      // whoever answers must have a certificate of it
	At        []netip.AddrPort // the agents that let the host in
}

// secretShape is what NewSecret makes: 130 random bits, which nobody can try out.
var secretShape = regexp.MustCompile(`^[a-z2-7]{26}$`)

// NewSecret makes the secret of a word.
func NewSecret() string { return strings.ToLower(rand.Text()) }

// String is the word as it is typed: SECRET.FINGERPRINT@10.0.0.11,10.0.0.12
func (w Word) String() string {
	var at []string
	for _, a := range w.At {
		switch {
		case a.Port() == DefaultPort:
			at = append(at, a.Addr().String())
		default:
			at = append(at, a.String())
		}
	}
	return w.Secret + "." + base64.RawURLEncoding.EncodeToString(w.Authority[:]) + "@" + strings.Join(at, ",")
}

// Parse reads a word. Where a terminal has broken it into lines, it is joined again.
func Parse(text string) (w Word, err error) {
	text = strings.Trim(strings.Join(strings.Fields(text), ""), `'"`)
	no := func(what string) (Word, error) {
		return Word{}, fmt.Errorf("this is no invitation: %s; copy the whole line that `baton node add` has printed", what)
	}
	shown, places, ok := strings.Cut(text, "@")
	if !ok {
		return no("the addresses of the cluster are missing, behind an @")
	}
	secret, print, ok := strings.Cut(shown, ".")
	if !ok || !secretShape.MatchString(secret) {
		return no("its first part is damaged")
	}
	sum, err := base64.RawURLEncoding.DecodeString(print)
	if err != nil || len(sum) != len(w.Authority) {
		return no("the part before the @ is damaged")
	}
	w.Secret = secret
	copy(w.Authority[:], sum)
	for place := range strings.SplitSeq(places, ",") {
		at, err := netip.ParseAddrPort(place)
		if err != nil {
			var addr netip.Addr
			addr, err = netip.ParseAddr(place)
			at = netip.AddrPortFrom(addr, DefaultPort)
		}
		if err != nil {
			return no(strconv.Quote(place) + " is no address")
		}
		w.At = append(w.At, at)
	}
	return w, nil
}

// Invitation is what the cluster keeps of a word, under the name of the node.
type Invitation struct {
	Schema  int          `json:"schema"`
	Node    cluster.Node `json:"node"`
	Address netip.Addr   `json:"address"`
	Hash    string       `json:"hash"`   // of the secret
	Sealed  []byte       `json:"sealed"` // the node's certificate and key, for who has the secret
	By      string       `json:"by"`     // who has invited
	Created string       `json:"created"`
	Expires string       `json:"expires"` // RFC 3339
	// Host is the one that has shown the word first: from then on it is of no use elsewhere.
	Host string `json:"host,omitempty"`
}

// Pair is a certificate and its key, both PEM.
type Pair struct {
	Cert []byte `json:"cert"`
	Key  []byte `json:"key"`
}

// New makes an invitation, whose certificate is sealed with the secret.
func New(secret string, n cluster.Node, at netip.Addr, certified Pair, by string, now time.Time,
	lasts time.Duration) (Invitation, error) {
	plain, err := json.Marshal(certified)
	if err != nil {
		return Invitation{}, err
	}
	box, err := boxOf(secret)
	if err != nil {
		return Invitation{}, err
	}
	return Invitation{Schema: schema, Node: n, Address: at, Hash: hashOf(secret),
		Sealed: box.Seal(nil, nil, plain, []byte(n.Name)), By: by, Created: now.UTC().Format(time.RFC3339),
		Expires: now.Add(lasts).UTC().Format(time.RFC3339)}, nil
}

// Decode reads an invitation that the cluster keeps.
func Decode(b []byte) (i Invitation, err error) {
	if err = json.Unmarshal(b, &i); err == nil && i.Schema != schema {
		err = fmt.Errorf("its schema is %d, this version knows %d", i.Schema, schema)
	}
	if err != nil {
		return i, fmt.Errorf("read an invitation: %w", err)
	}
	return i, nil
}

// Expired reports whether the invitation has run out. One whose time cannot be read has.
func (i Invitation) Expired(now time.Time) bool {
	end, err := time.Parse(time.RFC3339, i.Expires)
	return err != nil || !now.Before(end)
}

// Is reports whether it is the one with that secret.
func (i Invitation) Is(secret string) bool {
	return subtle.ConstantTimeCompare([]byte(i.Hash), []byte(hashOf(secret))) == 1
}

// Open returns what was sealed.
func (i Invitation) Open(secret string) (p Pair, err error) {
	box, err := boxOf(secret)
	if err != nil {
		return p, err
	}
	plain, err := box.Open(nil, nil, i.Sealed, []byte(i.Node.Name))
	if err == nil {
		err = json.Unmarshal(plain, &p)
	}
	if err != nil {
		return p, fmt.Errorf("open the invitation of %s: %w", i.Node.Name, err)
	}
	return p, nil
}

func hashOf(secret string) string {
	sum := sha256.Sum256([]byte("baton invitation " + secret))
	return hex.EncodeToString(sum[:])
}

// boxOf seals with a key that only the secret leads to. Each secret seals once, and its
// nonce is random and kept with the text.
func boxOf(secret string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, []byte(secret), nil, "baton invitation", 32)
	if err != nil {
		return nil, fmt.Errorf("make the key of an invitation: %w", err)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("make the key of an invitation: %w", err)
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// ConfigFile is the node's configuration among its files.
const ConfigFile = "baton.yaml"

// File is one of a node's own, below the directory of its configuration.
type File struct {
	Path    string      `json:"path"`
	Mode    fs.FileMode `json:"mode"`
	Content []byte      `json:"content"`
}

// Bundle is what a new host gets.
type Bundle struct {
	Schema  int              `json:"schema"`
	Cluster string           `json:"cluster"`
	Node    cluster.NodeName `json:"node"`
	Word    string           `json:"word,omitempty"` // in a file that a person carries there
	Files   []File           `json:"files"`
	// Lacks are files that the configuration names and that are elsewhere on the hosts: a
	// person brings them.
	Lacks []string `json:"lacks,omitempty"`
	// Primary is what the primary's server calls itself, such as 11.8.3-MariaDB.
	Primary string `json:"primary,omitempty"`
	Build   string `json:"build,omitempty"` // version of Baton there
}

// Encode writes the bundle as a file.
func (b Bundle) Encode() ([]byte, error) {
	b.Schema = schema
	return json.MarshalIndent(b, "", "  ")
}

// ReadBundle reads what Encode has written.
func ReadBundle(text []byte) (b Bundle, err error) {
	err = json.Unmarshal(text, &b)
	switch {
	case err != nil:
		err = fmt.Errorf("it is no file of `baton node add --file`: %w", err)
	case b.Schema != schema:
		err = fmt.Errorf("it was written by another version of Baton (schema %d, this one knows %d): install the same here",
			b.Schema, schema)
	case b.Node == "" || !slices.ContainsFunc(b.Files, func(f File) bool { return f.Path == ConfigFile }):
		err = errors.New("it is no file of `baton node add --file`: there is no configuration in it")
	}
	return b, err
}

// Ask is what a new host says to an agent.
type Ask struct {
	Secret string `json:"secret"`
	Host   string `json:"host"` // a number that the host has given itself
}

// Entry is how far the cluster has taken the new node in.
type Entry struct {
	Node  cluster.NodeName `json:"node"`
	State State            `json:"state"`
	// Waits is what has to happen first, in words.
	Waits string `json:"waits,omitempty"`
}

// State is a step on the way into the cluster.
type State string

// The states, in their order.
const (
	Spreading State = "spreading" // the other nodes are told of it
	Expected  State = "expected"  // its agent may start
	Learning  State = "learning"  // it copies the store, and has no vote yet
	Member    State = "member"
)
