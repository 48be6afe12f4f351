package cluster

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/cluster/machinetest"
)

// badDisk is a log whose writes can be held up or refused.
type badDisk struct {
	logstore.Backend
	hold   atomic.Pointer[chan struct{}]
	refuse atomic.Pointer[error]
}

func (b *badDisk) trouble() error {
	if ch := b.hold.Load(); ch != nil {
		<-*ch
	}
	if err := b.refuse.Load(); err != nil {
		return *err
	}
	return nil
}

func (b *badDisk) StoreLogs(logs []*raft.Log) error {
	return errors.Join(b.trouble(), b.Backend.StoreLogs(logs))
}

func (b *badDisk) SetUint64(k []byte, v uint64) error {
	return errors.Join(b.trouble(), b.Backend.SetUint64(k, v))
}

// onBadDisk runs a node that leads.
func onBadDisk(t *testing.T, cfg Config) (n *Node, disk *badDisk, ended <-chan error) {
	t.Helper()
	cfg.ID, cfg.Dir, cfg.Machine, cfg.Log = "n1", t.TempDir(), machinetest.New(nil), testLog(t)
	leads := make(chan struct{}, 1)
	cfg.OnLeadership = func(ctx context.Context, _ uint64) error { leads <- struct{}{}; <-ctx.Done(); return nil }
	cfg.wrapLogBackend = func(file logstore.Backend) logstore.Backend {
		disk = &badDisk{Backend: file}
		return disk
	}
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ch := make(chan error, 1)
	go func() { ch <- n.Run(context.WithoutCancel(t.Context())) }()
	<-leads
	return n, disk, ch
}

func TestHungDisk(t *testing.T) {
	t.Parallel()
	told := make(chan error, 1)
	n, disk, ended := onBadDisk(t, Config{WriteTimeout: 50 * time.Millisecond, OnHang: func(err error) { told <- err }})
	hold := make(chan struct{})
	disk.hold.Store(&hold)
	if _, err := n.Propose(t.Context(), submit("1")); !errors.Is(err, job.ErrOutcomeUnknown) && !errors.Is(err, job.ErrClosed) {
		t.Errorf("Propose: %v", err)
	}
	if err := <-told; !strings.Contains(err.Error(), "the disk has held up") {
		t.Errorf("OnHang: %v", err)
	}
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "the disk has held up writing the log") {
		t.Errorf("Run: %v", err)
	}
	close(hold) // let the goroutines go
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	n, disk, ended := onBadDisk(t, Config{})
	full := error(syscall.ENOSPC)
	disk.refuse.Store(&full)
	if _, err := n.Propose(t.Context(), submit("1")); !errors.Is(err, job.ErrOutcomeUnknown) {
		t.Errorf("Propose: %v", err)
	}
	if err := <-ended; !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "the disk is full; free some space and start the node again") {
		t.Errorf("Run: %v", err)
	}
}

// TestDamagedEntry turns a bit of an entry behind the node's back.
func TestDamagedEntry(t *testing.T) {
	t.Parallel()
	n, disk, ended := onBadDisk(t, Config{})
	if _, err := n.Propose(t.Context(), realSubmit("1")); err != nil {
		t.Fatal(err)
	}
	last, err := disk.LastIndex()
	check(t, err)
	n.Close()
	check(t, <-ended)

	bolt, err := logstore.Open(n.cfg.Dir)
	check(t, err)
	defer func() { check(t, bolt.Close()) }()
	var l raft.Log
	check(t, bolt.GetLog(last, &l))
	if !bytes.Equal(l.Extensions, logstore.Checksum(l.Data)) {
		t.Fatalf("the entry has the checksum %x", l.Extensions)
	}
	l.Data[len(l.Data)/2] ^= 4
	check(t, bolt.StoreLogs([]*raft.Log{&l}))
	var failed error
	s, err := logstore.New(logstore.Config{Backend: bolt, Fail: func(err error) { failed = err }})
	check(t, err)
	if err := s.GetLog(last, &l); err == nil || !errors.Is(err, failed) || !strings.Contains(err.Error(), "it is not what was written") {
		t.Errorf("reading it says %v, the node ends with %v", err, failed)
	}
}
