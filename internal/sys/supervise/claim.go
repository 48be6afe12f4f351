package supervise

import (
	"crypto/sha256"
	"fmt"
	"os"
	"sync"
	"time"
)

// claimsByName holds the locks of this process.
var claimsByName sync.Map // string → *os.File

// Claim acquires a named lock, and holds it until this process and all its supervisors have exited.
// If another process holds the lock, Claim waits for up to the given timeout. It returns false if
// the lock is still taken after that. If locking fails for any other reason, Claim returns true
// without the lock, which is only a precaution.
func (p *Pool) Claim(name string, timeout time.Duration) bool {
	if f, ok := claimsByName.Load(name); ok {
		p.claim = f.(*os.File)
		return true
	}

	id := fmt.Sprintf("%s-%.16x", ProcessTitle, sha256.Sum256([]byte(name)))
	deadline := time.Now().Add(timeout)
	for {
		f, taken := tryClaim(id)
		if f != nil {
			p.claim = f
			claimsByName.Store(name, f)
		}
		if !taken || time.Now().After(deadline) {
			return !taken
		}
		time.Sleep(5 * time.Millisecond)
	}
}
