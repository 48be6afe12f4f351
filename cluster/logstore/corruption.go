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

// checkBoltFile checks a log file for corruption before the file is opened for writing. It checks
// only the file's structure, not the contents of entries.
//
// When bbolt opens a file for writing, it rebuilds the free list in a separate goroutine. A corrupt
// page would cause a panic or memory fault there and crash the process. checkBoltFile reads the
// pages in the calling goroutine first, where it can recover and return an error.
func checkBoltFile(path string) (err error) {
	info, err := os.Stat(path)
	isNewLog := errors.Is(err, os.ErrNotExist) || (err == nil && info.Size() == 0)
	if isNewLog {
		return nil
	}
	if err != nil {
		return err
	}

	// The file is memory-mapped, so reading past its end causes a memory fault. Turn such a fault
	// into a panic that can be recovered.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("%w: %v", errCorruptFile, v)
		}
	}()

	if info.Size() < minBoltFileBytes {
		return fmt.Errorf("%w: it has only %d bytes", errCorruptFile, info.Size())
	}
	db, err := openBoltDBReadOnly(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()

	return db.View(func(tx *bbolt.Tx) error {
		if tx.Size() > info.Size() {
			return fmt.Errorf("%w: it is truncated to %d of %d bytes", errCorruptFile, info.Size(), tx.Size())
		}
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error { return checkBucketIntegrity(b) })
	})
}

// minBoltFileBytes is the size of a new bbolt file, which has four pages.
const minBoltFileBytes = 4 * 4096

var errCorruptFile = errors.New("the file is damaged")

// checkBucketIntegrity touches every page of a bucket, and checks that its keys are in order.
func checkBucketIntegrity(bucket *bbolt.Bucket) error {
	var previousKey []byte
	var lastBytes byte
	cursor := bucket.Cursor()
	for key, value := cursor.First(); key != nil; key, value = cursor.Next() {
		if previousKey != nil && bytes.Compare(previousKey, key) >= 0 {
			return fmt.Errorf("%w: keys are out of order", errCorruptFile)
		}
		previousKey = key
		if len(value) > 0 {
			// A corrupt length may cause a memory fault here, which checkBoltFile catches.
			lastBytes ^= value[len(value)-1]
		}
	}
	runtime.KeepAlive(lastBytes)
	return nil
}
