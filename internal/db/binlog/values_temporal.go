package binlog

import (
	"fmt"
	"strconv"
)

const (
	dateFormat        = "%04d-%02d-%02d"
	clockFormat       = "%02d:%02d:%02d"
	maxFractionDigits = 6
)

// decodeOldTemporal decodes a DATE, or a type in its format from before MySQL 5.6.
func decodeOldTemporal(typeCode byte, b []byte) Value {
	n := littleEndian(b)
	clock := func(n uint64) string { return fmt.Sprintf(clockFormat, n/1e4, n/100%100, n%100) }
	switch typeCode {
	case typeOldTimestamp:
		return timestampValue(n, 0, 0)
	case typeOldTime:
		sign, n := splitSign(signedLittleEndian(b))
		return Value{Kind: Temporal, Text: sign + clock(n)}
	case typeOldDateTime:
		return Value{Kind: Temporal, Text: fmt.Sprintf(dateFormat, n/1e10, n/1e8%100, n/1e6%100) + " " + clock(n%1e6)}
	}
	return Value{Kind: Temporal, Text: fmt.Sprintf(dateFormat, n>>9, n>>5&15, n&31)}
}

// decodeTemporal decodes a TIMESTAMP, DATETIME or TIME. Each is a big-endian number that ends with
// one byte for every two fractional digits. DATETIME and TIME have an inverted sign bit.
func decodeTemporal(typeCode byte, b []byte, digits int) (Value, bool) {
	if digits > maxFractionDigits {
		return Value{}, false
	}
	sign, n := "", bigEndian(b)
	if typeCode != typeTimestamp {
		sign, n = splitSign(int64(n - 1<<(8*len(b)-1)))
	}
	size := (digits + 1) / 2
	whole, micros := n>>(8*size), n&(1<<(8*size)-1)*[]uint64{0, 1e4, 100, 1}[size]
	switch typeCode {
	case typeTimestamp:
		return timestampValue(whole, micros, digits), true
	case typeTime:
		return Value{Kind: Temporal, Text: sign + formatClock(whole) + formatFraction(micros, digits)}, true
	}
	return Value{Kind: Temporal, Text: formatDateTime(whole) + formatFraction(micros, digits)}, true
}

func timestampValue(seconds, micros uint64, digits int) Value {
	if seconds == 0 && micros == 0 {
		return Value{Kind: Temporal, Text: formatDateTime(0) + formatFraction(0, digits)}
	}
	return Value{Kind: Timestamp, Text: strconv.FormatUint(seconds, 10) + formatFraction(micros, digits)}
}

func splitSign(n int64) (sign string, magnitude uint64) {
	if n < 0 {
		return "-", uint64(-n)
	}
	return "", uint64(n)
}

// formatDateTime formats the bit fields year*13+month, day (5 bits) and time of day (17 bits).
func formatDateTime(n uint64) string { return formatDate(n) + " " + formatClock(n&(1<<17-1)) }

func formatDate(n uint64) string { return fmt.Sprintf(dateFormat, n>>22/13, n>>22%13, n>>17&31) }

func formatClock(n uint64) string { return fmt.Sprintf(clockFormat, n>>12, n>>6&63, n&63) }

func formatFraction(micros uint64, digits int) string {
	if digits == 0 {
		return ""
	}
	return fmt.Sprintf(".%06d", micros)[:1+digits]
}
