package setup

import (
	"bytes"
	"crypto/sha1"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// passwordMatch is the result of comparing a password with an account's stored hash.
type passwordMatch int

const (
	passwordMatchUnknown passwordMatch = iota // the password cannot be checked for this authentication plugin
	passwordMatches
	passwordDiffers
)

// comparePassword checks a password against the account's hash. It does not try to log in, because
// most accounts accept logins only from other hosts, and a failed login can lock the account.
func (a account) comparePassword(password string) passwordMatch {
	var same bool
	switch {
	case a.usesSocketAuth && password == "":
		same = true
	case a.plugin == "unix_socket" || a.plugin == "auth_socket":
		return passwordMatchUnknown // the server checks the OS user or uses a second plugin, not this hash
	case !slices.Contains([]string{"", "mysql_native_password", "caching_sha2_password", "sha256_password"}, a.plugin):
		return passwordMatchUnknown
	case a.hash == "":
		same = password == ""
	case strings.HasPrefix(a.hash, "*"):
		once := sha1.Sum([]byte(password))
		same = strings.EqualFold(a.hash, fmt.Sprintf("*%X", sha1.Sum(once[:])))
	case strings.HasPrefix(a.hash, "$A$") && len(a.hash) == 70: // hash format: "$A$", rounds in thousands, "$", salt, digest
		thousands, err := strconv.ParseInt(a.hash[3:6], 16, 0)
		if err != nil {
			return passwordMatchUnknown
		}
		same = a.hash[27:] == shaCrypt([]byte(password), []byte(a.hash[7:27]), int(thousands)*1000)
	case strings.HasPrefix(a.hash, "$5$") && len(a.hash) == 67: // hash format: "$5$", salt, "$", digest
		same = a.hash[24:] == shaCrypt([]byte(password), []byte(a.hash[3:23]), 5000)
	default:
		return passwordMatchUnknown
	}
	if same {
		return passwordMatches
	}
	return passwordDiffers
}

// shaCrypt returns the digest of the SHA-256 crypt scheme, which MySQL uses with a salt of 20 bytes.
func shaCrypt(password, salt []byte, rounds int) string {
	sum := func(parts ...[]byte) []byte {
		digest := sha256.Sum256(slices.Concat(parts...))
		return digest[:]
	}
	stretch := func(digest []byte, n int) []byte { return bytes.Repeat(digest, n/len(digest)+1)[:n] }

	alternate := sum(password, salt, password)
	parts := [][]byte{password, salt, stretch(alternate, len(password))}
	for n := len(password); n > 0; n >>= 1 {
		parts = append(parts, [][]byte{password, alternate}[n&1])
	}
	digest := sum(parts...)
	p := stretch(sum(bytes.Repeat(password, len(password))), len(password))
	s := stretch(sum(bytes.Repeat(salt, 16+int(digest[0]))), len(salt))
	for i := range rounds {
		first, last := digest, p
		if i%2 == 1 {
			first, last = p, digest
		}
		digest = sum(first, s[:len(s)*min(i%3, 1)], p[:len(p)*min(i%7, 1)], last)
	}

	const alphabet = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	var text []byte
	encode := func(bits, characters int) {
		for range characters {
			text, bits = append(text, alphabet[bits&63]), bits>>6
		}
	}
	for i := range 10 {
		encode(int(digest[21*i%30])<<16|int(digest[(21*i+10)%30])<<8|int(digest[(21*i+20)%30]), 4)
	}
	encode(int(digest[31])<<8|int(digest[30]), 3)
	return string(text)
}
