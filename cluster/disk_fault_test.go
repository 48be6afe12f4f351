package cluster

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/cluster/logstore"
)

// faultyLogBackend is a log backend whose writes can be delayed, blocked or made to fail.
type faultyLogBackend struct {
	logstore.Backend
	writeGate  atomic.Pointer[chan struct{}]
	writeDelay atomic.Int64 // nanoseconds
	writeErr   atomic.Pointer[error]
}

func (b *faultyLogBackend) injectFault() error {
	time.Sleep(time.Duration(b.writeDelay.Load()))
	if ch := b.writeGate.Load(); ch != nil {
		<-*ch
	}
	if err := b.writeErr.Load(); err != nil {
		return *err
	}
	return nil
}

func (b *faultyLogBackend) StoreLogs(logs []*raft.Log) error {
	return errors.Join(b.injectFault(), b.Backend.StoreLogs(logs))
}

func (b *faultyLogBackend) SetUint64(k []byte, v uint64) error {
	return errors.Join(b.injectFault(), b.Backend.SetUint64(k, v))
}

// startWithFaultyLog starts a node on a faultyLogBackend and waits until it is the leader.
func startWithFaultyLog(t *testing.T, cfg Config) (n *Node, disk *faultyLogBackend, ended <-chan error) {
	t.Helper()
	cfg.ID, cfg.LogDir, cfg.Machine, cfg.Log = "n1", t.TempDir(), machinetest.New(nil), newTestLogger(t)
	isLeader := make(chan struct{}, 1)
	cfg.OnLeadership = func(ctx context.Context, _ uint64) error { isLeader <- struct{}{}; <-ctx.Done(); return nil }
	cfg.wrapLogBackend = func(file logstore.Backend) logstore.Backend {
		disk = &faultyLogBackend{Backend: file}
		return disk
	}
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ch := make(chan error, 1)
	go func() { ch <- n.Run(context.WithoutCancel(t.Context())) }()
	select {
	case <-isLeader:
	case err := <-ch:
		t.Fatalf("the node stopped before it became the leader: %v", err)
	}
	return n, disk, ch
}

func TestStopDoesNotWaitForHungDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hangErr := make(chan error, 1)
		n, disk, ended := startWithFaultyLog(t, Config{OnDiskHang: func(err error) { hangErr <- err }})
		hold := make(chan struct{})
		disk.writeGate.Store(&hold)
		time.AfterFunc(time.Minute, n.Close)
		if _, err := n.Propose(t.Context(), newSubmitItem("1")); !errors.Is(err, job.ErrOutcomeUnknown) && !errors.Is(err, job.ErrClosed) {
			t.Errorf("Propose returned %v, want ErrOutcomeUnknown or ErrClosed", err)
		}
		if err := <-ended; !errors.Is(err, <-hangErr) {
			t.Errorf("Run returned %v, want the error that OnDiskHang received", err)
		}
		close(hold) // release the blocked goroutines
		synctest.Wait()
		n.closeLog() // Run leaves a hung log open
	})
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, disk, ended := startWithFaultyLog(t, Config{})
		full := error(syscall.ENOSPC)
		disk.writeErr.Store(&full)
		if _, err := n.Propose(t.Context(), newSubmitItem("1")); !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Errorf("Propose returned %v, want ErrOutcomeUnknown", err)
		}
		if err := <-ended; !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "the disk is full; free some space and start the node again") {
			t.Errorf("Run returned %v, want a full disk error", err)
		}
	})
}

// TestCorruptLogEntryStopsNode flips a bit in a stored entry and checks that reading it is a fatal
// error.
func TestCorruptLogEntryStopsNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, disk, ended := startWithFaultyLog(t, Config{})
		if _, err := n.Propose(t.Context(), validSubmitItem("1")); err != nil {
			t.Fatal(err)
		}
		last, err := disk.LastIndex()
		mustSucceed(t, err)
		n.Close()
		mustSucceed(t, <-ended)

		bolt, err := logstore.Open(n.cfg.LogDir)
		mustSucceed(t, err)
		defer func() { mustSucceed(t, bolt.Close()) }()
		var l raft.Log
		mustSucceed(t, bolt.GetLog(last, &l))
		if !bytes.Equal(l.Extensions, logstore.CommandChecksum(l.Data)) {
			t.Fatalf("the stored checksum %x does not match the entry's data", l.Extensions)
		}
		l.Data[len(l.Data)/2] ^= 4
		mustSucceed(t, bolt.StoreLogs([]*raft.Log{&l}))
		var failed error
		s, err := logstore.New(logstore.Config{Backend: bolt, Fail: func(err error) { failed = err }})
		mustSucceed(t, err)
		if err := s.GetLog(last, &l); err == nil || !errors.Is(err, failed) || !strings.Contains(err.Error(), "the entry is corrupt") {
			t.Errorf("GetLog returned %v and Fail received %v, want the same checksum error", err, failed)
		}
	})
}
