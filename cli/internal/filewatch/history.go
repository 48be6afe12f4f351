package filewatch

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/sys/filetree"
)

// maxObsoleteRecords is how many records the file may have beyond twice the current ones, before it is rewritten.
const maxObsoleteRecords = 1000

// stamp identifies a version of a file across restarts.
type stamp struct {
	Size      int64 `json:"size"`
	UnixNanos int64 `json:"modified_ns"`
}

func stampOf(info fs.FileInfo) stamp { return stamp{info.Size(), info.ModTime().UnixNano()} }

// record is a line of the history file. It replaces earlier records with the same path.
type record struct {
	// Path has the encoding of filetree.EncodeName.
	Path string `json:"path"`
	// Reported is nil if the reported file has since been changed or removed.
	Reported *stamp `json:"reported"`
}

// history saves the reported files in an append-only file. Appends are not synced, so a power
// failure can repeat recent events.
type history struct {
	path     string // "" if nothing is saved
	log      *slog.Logger
	reported map[string]stamp
	records  int
	// canAppend is false until this process has written the file, and after a failure. The file may then
	// be missing, lack records or end with a partial line.
	canAppend bool
	hasWarned bool
}

// loadHistory reads the file at path, and skips what it cannot read. Those files are reported again.
func loadHistory(path string, log *slog.Logger) *history {
	h := &history{path: path, log: log, reported: make(map[string]stamp)}
	if path == "" {
		return h
	}

	data, err := os.ReadFile(path)
	if !errors.Is(err, fs.ErrNotExist) {
		h.warnOnce(err)
	}
	for line := range bytes.Lines(data) {
		var r record
		if json.Unmarshal(line, &r) != nil {
			continue
		}
		name, _ := filetree.DecodeName(r.Path)
		h.apply(name, r.Reported)
	}
	return h
}

func (h *history) apply(name string, reported *stamp) {
	if reported == nil {
		delete(h.reported, name)
	} else {
		h.reported[name] = *reported
	}
}

// add records that the cluster has accepted the event for a version of a file.
func (h *history) add(name string, reported stamp) { h.save(name, &reported) }

// remove makes a restarted watcher report the file, whatever its size and modification time.
func (h *history) remove(name string) {
	if _, ok := h.reported[name]; ok {
		h.save(name, nil)
	}
}

func (h *history) save(name string, reported *stamp) {
	if h.path == "" {
		return
	}
	h.apply(name, reported)

	isCompact := h.records < 2*len(h.reported)+maxObsoleteRecords
	if h.canAppend && isCompact && h.append(record{filetree.EncodeName(name), reported}) == nil {
		return
	}
	err := h.rewrite()
	h.canAppend = err == nil
	h.warnOnce(err)
}

func (h *history) append(r record) error {
	f, err := os.OpenFile(h.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	h.records++
	return errors.Join(json.NewEncoder(f).Encode(r), f.Close())
}

func (h *history) rewrite() error {
	if err := atomicfs.MkdirUnversioned(filepath.Dir(h.path)); err != nil {
		return err
	}

	h.records = len(h.reported)
	return atomicfs.WriteStream(h.path, func(w io.Writer) error {
		buffered := bufio.NewWriter(w)
		encoder := json.NewEncoder(buffered)
		for name, reported := range h.reported {
			if err := encoder.Encode(record{filetree.EncodeName(name), &reported}); err != nil {
				return err
			}
		}
		return buffered.Flush()
	})
}

// warnOnce logs the first error that is not nil.
func (h *history) warnOnce(err error) {
	if err != nil && !h.hasWarned {
		h.hasWarned = true
		h.log.Warn("cannot use the list of reported files, so a restart may report them again; set --outbox to a writable directory",
			"file", h.path, "error", err)
	}
}
