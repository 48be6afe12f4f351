package notify

import "hash/crc32"

// Keyed has a Broadcaster for every key. Keys share Broadcasters, so waiters need no registration, but
// must expect spurious wakeups. The zero value is ready to use.
type Keyed [1024]Broadcaster

// For returns the Broadcaster of a key.
func (k *Keyed) For(key string) *Broadcaster {
	return &k[crc32.ChecksumIEEE([]byte(key))%uint32(len(k))]
}

// BroadcastAll wakes the waiters of every key.
func (k *Keyed) BroadcastAll() {
	for i := range k {
		k[i].Broadcast()
	}
}
