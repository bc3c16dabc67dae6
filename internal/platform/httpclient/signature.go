package httpclient

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
)

// HTTP headers of a signed request.
const (
	HeaderTime      = "X-Baton-Timestamp" // Unix time in seconds
	HeaderSignature = "X-Baton-Signature"
)

// Signature returns the value of HeaderSignature: "sha256=" followed by a hexadecimal HMAC-SHA256.
// The HMAC uses secret as the key and covers the value of HeaderTime, a dot and the body.
func Signature(secret, timestamp string, body []byte) string {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(timestamp + "."))
	mac.Write(body)
	return "sha256=" + hex.EncodeToString(mac.Sum(nil))
}
