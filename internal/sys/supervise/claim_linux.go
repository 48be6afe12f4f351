package supervise

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// lockSocketsByName maps the name of each lock that this process holds to its socket.
var lockSocketsByName sync.Map // string → *os.File

// Claim acquires a named lock, and holds it until this process and all its supervisors have exited.
// If another process holds the lock, Claim waits for up to the given timeout. It returns false if
// the lock is still taken after that. If locking fails for any other reason, Claim returns true
// without the lock.
func (p *Pool) Claim(name string, timeout time.Duration) bool {
	if f, ok := lockSocketsByName.Load(name); ok {
		p.lockSocket = f.(*os.File)
		return true
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return true // the lock is only a precaution, so continue without it
	}
	// Use an abstract socket name as the lock, because the kernel releases the name when the
	// socket's last descriptor is closed. See unix(7).
	sum := sha256.Sum256([]byte(name))
	addr := &unix.SockaddrUnix{Name: "@" + ProcessTitle + "/" + hex.EncodeToString(sum[:16])}
	for deadline := time.Now().Add(timeout); ; time.Sleep(5 * time.Millisecond) {
		err := unix.Bind(fd, addr)
		if err == nil {
			break
		}
		if !errors.Is(err, unix.EADDRINUSE) || time.Now().After(deadline) {
			_ = unix.Close(fd)
			return !errors.Is(err, unix.EADDRINUSE)
		}
	}
	p.lockSocket = os.NewFile(uintptr(fd), "claim")
	lockSocketsByName.Store(name, p.lockSocket)
	return true
}
