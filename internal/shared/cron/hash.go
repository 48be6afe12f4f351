package cron

import (
	"encoding/binary"
	"hash/fnv"
	"time"
)

// saltedHash returns a 64-bit hash of key and salt. The hash function must never change, because
// that would change when existing schedules fire.
//
// It computes FNV-1a and then applies the MurmurHash3 finalizer. FNV-1a alone mixes the high bits
// poorly for short keys.
func saltedHash(key string, salt ...byte) uint64 {
	h := fnv.New64a()
	h.Write([]byte(key))
	h.Write([]byte{0})
	h.Write(salt)

	x := h.Sum64()
	x ^= x >> 33
	x *= 0xff51afd7ed558ccd
	x ^= x >> 33
	x *= 0xc4ceb9fe1a85ec53
	x ^= x >> 33
	return x
}

// Jitter returns the delay for one tick of the schedule identified by key. The delay is a whole
// number of milliseconds in [0, limit). It depends only on the arguments and never changes between
// releases. Jitter returns 0 if limit is less than one millisecond.
func Jitter(key string, tick time.Time, limit time.Duration) time.Duration {
	steps := limit.Milliseconds()
	if steps <= 0 {
		return 0
	}
	salt := binary.BigEndian.AppendUint64([]byte("jitter"), uint64(tick.UnixMilli()))
	return time.Duration(saltedHash(key, salt...)%uint64(steps)) * time.Millisecond
}
