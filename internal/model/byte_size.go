package model

import (
	"math/big"
	"strings"
)

// ByteSizeHint describes the syntax of ParseByteSize for error messages.
const ByteSizeHint = "use a size such as 64MiB or 1.5GB, in B, kB, MB, GB, TB, KiB, MiB, GiB or TiB"

// maxByteSizeLength bounds the cost of parsing an untrusted size.
const maxByteSizeLength = 64

var bytesPerUnit = map[string]int64{
	"": 1, "B": 1,
	"kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12,
	"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
	"K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40,
}

// ParseByteSize parses a size such as 4096, 2GB or 1.5GiB, and rounds it down to whole bytes. The
// suffixes K, M, G and T are binary units. It returns false if the size is malformed, negative or
// too large for an int64.
func ParseByteSize(text string) (int64, bool) {
	text = strings.TrimSpace(text)
	suffix := strings.TrimLeft(text, "0123456789.")
	unit, ok := bytesPerUnit[strings.TrimSpace(suffix)]
	if !ok || len(text) > maxByteSizeLength {
		return 0, false
	}

	number, ok := new(big.Rat).SetString(strings.TrimSuffix(text, suffix))
	if !ok {
		return 0, false
	}
	if unit == 1 && !number.IsInt() {
		return 0, false // a fraction of a byte
	}

	size := big.NewInt(unit)
	size.Mul(size, number.Num()).Quo(size, number.Denom())
	return size.Int64(), size.IsInt64()
}
