package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"

	"go.etcd.io/bbolt"
)

// checkBoltFile reads through the file of a log before it is opened for good. Bolt
// collects the free pages of a file in a goroutine of its own, and what is wrong
// with a page ends the process there, by a panic or a fault. Here it becomes an
// error. Entries are not looked into; there is nothing to compare them with.
func checkBoltFile(path string) (err error) {
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil // a new log
	}
	if err != nil {
		return err
	}
	// The file is mapped: to read behind its end is a fault.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("%w: %v", errCorruptFile, v)
		}
	}()
	if info.Size() < minBoltFileBytes {
		return fmt.Errorf("%w: it has only %d bytes", errCorruptFile, info.Size())
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: fileLockTimeout})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return db.View(func(tx *bbolt.Tx) error {
		if tx.Size() > info.Size() {
			return fmt.Errorf("%w: it was cut to %d of %d bytes", errCorruptFile, info.Size(), tx.Size())
		}
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error { return checkBucketIntegrity(b) })
	})
}

// minBoltFileBytes is what bolt writes into a new file: four pages, in bytes.
const minBoltFileBytes = 4 * 4096

var errCorruptFile = errors.New("the file is damaged")

// checkBucketIntegrity touches every page of a bucket, and checks that its keys are in order.
func checkBucketIntegrity(b *bbolt.Bucket) error {
	var before []byte
	var last byte
	c := b.Cursor()
	for k, v := c.First(); k != nil; k, v = c.Next() {
		if before != nil && bytes.Compare(before, k) >= 0 {
			return fmt.Errorf("%w: keys are out of order", errCorruptFile)
		}
		before = k
		if len(v) > 0 {
			last ^= v[len(v)-1] // a wrong length is a fault now, not later
		}
	}
	runtime.KeepAlive(last)
	return nil
}
