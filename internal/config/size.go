package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Bytes is a size in bytes. It is written with a unit, such as 256MiB.
type Bytes int64

// BytesPerSecond is a rate in bytes per second. It is written with a unit, such as 50MiB/s.
type BytesPerSecond int64

const perSecond = "/s"

func (b Bytes) String() string { return formatByteSize(int64(b)) }

func (s BytesPerSecond) String() string {
	if s == 0 {
		return "0"
	}
	return formatByteSize(int64(s)) + perSecond
}

// sizeUnits returns the size units, largest first.
func sizeUnits() []string { return []string{"TiB", "GiB", "MiB", "KiB"} }

// formatByteSize formats a size in the largest unit that gives a whole number.
func formatByteSize(n int64) string {
	if n == 0 {
		return "0"
	}
	for i, unit := range sizeUnits() {
		if one := int64(1) << (10 * (len(sizeUnits()) - i)); n%one == 0 {
			return fmt.Sprintf("%d%s", n/one, unit)
		}
	}
	return fmt.Sprintf("%dB", n)
}

// parseByteSize parses a whole number followed by a unit. The value 0 needs no unit.
func parseByteSize(text string) (int64, error) {
	if text == "0" {
		return 0, nil
	}
	number, one := "", int64(1)
	for i, unit := range append(sizeUnits(), "B") {
		if n, ok := strings.CutSuffix(text, unit); ok {
			number, one = n, int64(1)<<(10*(len(sizeUnits())-i))
			break
		}
	}
	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/one {
		return 0, fmt.Errorf("%q is not a valid size", text)
	}
	return n * one, nil
}

func parseByteRate(text string) (int64, error) {
	if text == "0" {
		return 0, nil
	}
	size, ok := strings.CutSuffix(text, perSecond)
	if !ok {
		return 0, fmt.Errorf("%q is not a valid speed", text)
	}
	return parseByteSize(size)
}
