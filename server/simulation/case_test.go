package simulation

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// replayCase is everything needed to replay an episode. Goroutine scheduling is not deterministic,
// so the same operations can produce different logs. A saved case therefore contains both the
// operations and the log that they produced.
type replayCase struct {
	seed       uint64
	nodes      uint64
	ops        []operation
	logRecords []*logRecord
}

// The files of a saved case. The first two contain one JSON object per line.
const (
	opsFile  = "operations.jsonl"
	logFile  = "log.jsonl"
	seedFile = "seed" // the seed and the number of nodes
)

// saveAndPrintReplay saves the case in a directory that outlives the test, and prints how to replay it.
func (c *replayCase) saveAndPrintReplay(t *testing.T) {
	t.Helper()
	dir, err := os.MkdirTemp("", fmt.Sprintf("orrery-simulation-%d-", c.seed)) //nolint:usetesting // must outlive the test
	if err == nil {
		err = c.save(dir)
	}
	if err != nil {
		t.Errorf("save the case of seed %d: %v", c.seed, err)
		return
	}
	t.Logf(`seed %d failed. To replay its operations or its log:
	go test ./server/simulation -run TestReplayOperations -replay %s
	go test ./server/simulation -run TestReplayLog -replay %[2]s`, c.seed, dir)
}

func (c *replayCase) save(dir string) error {
	for _, r := range c.logRecords {
		if r.SnapshotPath == "" {
			continue
		}
		name := filepath.Base(r.SnapshotPath)
		if err := copyFile(r.SnapshotPath, filepath.Join(dir, name)); err != nil {
			return err
		}
		r.SnapshotPath = name
	}
	return errors.Join(
		writeJSONLines(filepath.Join(dir, seedFile), []uint64{c.seed, c.nodes}),
		writeJSONLines(filepath.Join(dir, opsFile), c.ops),
		writeJSONLines(filepath.Join(dir, logFile), c.logRecords),
	)
}

func loadCase(dir string) (*replayCase, error) {
	seed, err := readJSONLines[uint64](filepath.Join(dir, seedFile))
	if err != nil {
		return nil, err
	}
	c := &replayCase{seed: seed[0], nodes: seed[1]}
	if c.ops, err = readJSONLines[operation](filepath.Join(dir, opsFile)); err != nil {
		return nil, err
	}
	if c.logRecords, err = readJSONLines[*logRecord](filepath.Join(dir, logFile)); err != nil {
		return nil, err
	}
	for _, r := range c.logRecords {
		if r.SnapshotPath != "" {
			r.SnapshotPath = filepath.Join(dir, r.SnapshotPath)
		}
	}
	return c, nil
}

func writeJSONLines[T any](path string, values []T) error {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	for _, v := range values {
		if err := enc.Encode(v); err != nil {
			return err
		}
	}
	return os.WriteFile(path, b.Bytes(), 0o600)
}

func readJSONLines[T any](path string) ([]T, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var values []T
	for dec := json.NewDecoder(bytes.NewReader(b)); dec.More(); {
		var v T
		if err := dec.Decode(&v); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		values = append(values, v)
	}
	return values, nil
}

func copyFile(from, to string) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, b, 0o600)
}
