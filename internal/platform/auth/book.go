package auth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Notes are documents that the cluster keeps and that no decision rests on.
type Notes interface {
	// Notes reads all of a kind, by name.
	Notes(ctx context.Context, kind string) (map[string][]byte, error)
	// PutNote writes one, and forgets the first ones by name beyond the newest keep; 0 keeps all.
	PutNote(ctx context.Context, kind, name string, value []byte, keep int) error
	// TakeNote deletes one, and fails for all but the first who does.
	TakeNote(ctx context.Context, kind, name string) error
	// DeleteNote deletes one. One that does not exist is no error.
	DeleteNote(ctx context.Context, kind, name string) error
}

// The kinds of notes.
const (
	tokensKind  = "tokens"
	actionsKind = "actions"
)

const (
	// fresh is how long what was read of the tokens counts: a revoked one may be used
	// for as long on other nodes.
	fresh = 5 * time.Second
	// again is how soon the store is asked for a token that is not known.
	again = 200 * time.Millisecond
	// readFor is how long the store may take. If it is silent, what was read before counts.
	readFor = time.Second

	mostTokens = 1000
	// session is for how long a browser is known.
	session = 12 * time.Hour
)

// Errors that callers tell apart.
var (
	ErrUnknown = errors.New("this token is not known: it was revoked, or comes from another cluster")
	ErrExpired = errors.New("this token has run out")
	ErrNoToken = errors.New("there is no such token")
	ErrTaken   = errors.New("there is a token of that name already")
	ErrFull    = fmt.Errorf("there are %d tokens already: revoke some", mostTokens)
)

// Book knows the tokens of the cluster.
type Book struct {
	notes Notes
	now   func() time.Time

	mu     sync.Mutex
	tokens map[string]Token // by hash
	read   time.Time        // when it was tried last
	silent bool             // and nothing was answered
}

// NewBook returns a book that reads the store when it is asked.
func NewBook(n Notes, now func() time.Time) *Book { return &Book{notes: n, now: now} }

// Holder is whose token that is.
func (b *Book) Holder(ctx context.Context, secret string) (Token, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	hash, now := hashOf(secret), b.now()
	t, known := b.tokens[hash]
	age := now.Sub(b.read)
	// Whoever waits for a silent store holds up all others, so that is not tried often.
	if age >= fresh || age < 0 || !known && !b.silent && age >= again {
		b.look(ctx)
		t, known = b.tokens[hash]
	}
	if !known {
		return Token{}, ErrUnknown
	}
	return b.valid(t, now)
}

// valid gives a session no more than the token has that it came from.
func (b *Book) valid(t Token, now time.Time) (Token, error) {
	if t.Expired(now) {
		return Token{}, ErrExpired
	}
	if t.Of == "" {
		return t, nil
	}
	for _, from := range b.tokens {
		if from.Name == t.Of && from.Session == "" && !from.Expired(now) {
			if !from.Role.May(t.Role) {
				t.Role = from.Role
			}
			return t, nil
		}
	}
	return Token{}, ErrUnknown
}

// look reads the tokens anew. What cannot be read leaves what was known.
func (b *Book) look(ctx context.Context) {
	all, err := b.list(ctx)
	b.read, b.silent = b.now(), err != nil
	if err != nil {
		return
	}
	b.tokens = make(map[string]Token, len(all))
	for _, t := range all {
		b.tokens[t.Hash] = t
	}
}

func (b *Book) list(ctx context.Context) ([]Token, error) {
	ctx, cancel := context.WithTimeout(ctx, readFor)
	defer cancel()
	notes, err := b.notes.Notes(ctx, tokensKind)
	if err != nil {
		return nil, fmt.Errorf("read the tokens: %w", err)
	}
	var all []Token
	for _, name := range slices.Sorted(maps.Keys(notes)) {
		// One of a later version gives nobody a right here.
		if t, err := decodeToken(notes[name]); err == nil && t.Name == name {
			all = append(all, t)
		}
	}
	return all, nil
}

// Tokens lists all that there are, without the sessions of browsers.
func (b *Book) Tokens(ctx context.Context) ([]Token, error) {
	all, err := b.list(ctx)
	return slices.DeleteFunc(all, func(t Token) bool { return t.Session != "" }), err
}

// Add makes a token and returns it: nobody can see it again.
func (b *Book) Add(ctx context.Context, name string, role Role, by string, lasts time.Duration) (string, Token, error) {
	secret, t, err := NewToken(name, role, by, b.now(), lasts)
	if err != nil {
		return "", t, err
	}
	return secret, t, b.put(ctx, t)
}

// put writes a new token, and forgets those that have run out.
func (b *Book) put(ctx context.Context, t Token) error {
	all, err := b.list(ctx)
	if err != nil {
		return err
	}
	living := 0
	for _, old := range all {
		switch {
		case old.Expired(b.now()):
			if err := b.notes.DeleteNote(ctx, tokensKind, old.Name); err != nil {
				return fmt.Errorf("forget the token %s, which has run out: %w", old.Name, err)
			}
		case old.Name == t.Name:
			return fmt.Errorf("%w: %s", ErrTaken, t.Name)
		default:
			living++
		}
	}
	if living >= mostTokens {
		return ErrFull
	}

	value, err := json.Marshal(t)
	if err != nil {
		return fmt.Errorf("write the token %s: %w", t.Name, err)
	}
	if err := b.notes.PutNote(ctx, tokensKind, t.Name, value, 0); err != nil {
		return fmt.Errorf("write the token %s: %w", t.Name, err)
	}
	b.forget()
	return nil
}

// Revoke ends a token, and with it the sessions that began with it.
func (b *Book) Revoke(ctx context.Context, name string) error {
	all, err := b.list(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(t Token) bool { return t.Name == name }) {
		return fmt.Errorf("%w: %q", ErrNoToken, name)
	}
	for _, t := range all {
		if t.Name != name && t.Of != name {
			continue
		}
		if err := b.notes.DeleteNote(ctx, tokensKind, t.Name); err != nil {
			return fmt.Errorf("revoke the token %s: %w", t.Name, err)
		}
	}
	b.forget()
	return nil
}

// forget has the next one who asks read the store.
func (b *Book) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.read = time.Time{}
}

// LogIn begins a browser's session for somebody, who has shown a token or was sent by a
// provider of logins. It returns what the browser keeps.
func (b *Book) LogIn(ctx context.Context, who string, role Role, of string) (string, error) {
	secret, t, err := NewToken("session", role, cmp.Or(of, who), b.now(), session)
	if err != nil {
		return "", err
	}
	t.Name, t.Session, t.Of = "session-"+t.Hash[:16], who, of
	return secret, b.put(ctx, t)
}

// LogOut ends a browser's session.
func (b *Book) LogOut(ctx context.Context, secret string) error {
	t, err := b.Holder(ctx, secret)
	if err != nil || t.Session == "" {
		return nil // there is nothing to end
	}
	return b.Revoke(ctx, t.Name)
}
