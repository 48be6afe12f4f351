package filewatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const watchedEvents = unix.IN_CREATE | unix.IN_OPEN | unix.IN_MODIFY | unix.IN_CLOSE | unix.IN_MOVE | unix.IN_DELETE

// writePause is how long the tracker waits after a write, so that the kernel merges a busy writer's events.
const writePause = time.Millisecond

// maxTrackedFiles limits the tracker's memory. It leaves room for hidden files, which the Watcher does not count.
const maxTrackedFiles = 2 * defaultMaxFiles

// writerTracker uses inotify to find the files in a tree that are open for writing. It knows nothing
// about writers on other machines, or about those that have done nothing since it started to watch their
// directory. It is safe for concurrent use.
type writerTracker struct {
	root  string
	log   *slog.Logger
	queue *os.File // owns fd; nil if inotify is unavailable

	mu sync.Mutex
	fd int // negative if inotify is unavailable or closed
	// dirs is indexed by watch descriptor, which stays the same when a directory is renamed.
	dirs        map[int]*watchedDir
	descriptors map[string]int
	files       map[fileKey]*activity
	// moving holds the files between the two events of a rename, by the events' cookie.
	moving    map[uint32]*activity
	scans     int
	hasWarned bool
	buf       [64 << 10]byte
}

type watchedDir struct {
	name     string
	lastScan int
}

type fileKey struct {
	dir  int
	base string
}

// activity is what has happened to a file since a writer last closed it.
//
// Not every change is followed by a close: a hard link, or setting only the modification time, opens
// nothing. A change therefore counts as a write only while the file is open, or if the file has grown. Growth
// reveals a writer that opened the file before the tracker saw it, or that outlives a second writer.
type activity struct {
	changedAt time.Time // of the first change, or zero
	// opens is an estimate, because inotify merges identical consecutive events.
	opens      int
	isModified bool
	// closedSize is the file's size when it was last known to be complete, or -1.
	closedSize int64
	// mayHaveWriter is set if the events cannot rule out a writer: the file was created before its new
	// directory was watched, or the process that closed it may have been one of several.
	mayHaveWriter bool
}

// newWriterTracker returns a tracker for the tree at root. The caller must close it.
func newWriterTracker(root string, log *slog.Logger) *writerTracker {
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	t := &writerTracker{
		root:        root,
		log:         log,
		fd:          fd,
		queue:       os.NewFile(uintptr(fd), "inotify"),
		dirs:        make(map[int]*watchedDir),
		descriptors: make(map[string]int),
		files:       make(map[fileKey]*activity),
		moving:      make(map[uint32]*activity),
	}
	if err != nil {
		t.warnOnce(fmt.Errorf("start inotify: %w; raise fs.inotify.max_user_instances", err))
	}
	return t
}

// run handles events as they arrive, until the tracker is closed. The other methods also read the queue, but only
// during a scan. By then, the queue may have overflowed, or a writer in a new directory may have paused unseen.
func (t *writerTracker) run() {
	queue, err := t.queue.SyscallConn()
	if err != nil {
		return // inotify is unavailable
	}
	_ = queue.Read(func(uintptr) (isDone bool) {
		t.mu.Lock()
		sawWrite := t.readEvents()
		t.mu.Unlock()
		if sawWrite {
			time.Sleep(writePause)
		}
		return false
	})
}

func (t *writerTracker) close() {
	t.mu.Lock()
	t.fd = -1
	t.mu.Unlock()
	_ = t.queue.Close() // waits for run's callback, so the lock must not be held
}

func (t *writerTracker) warnOnce(err error) {
	if !t.hasWarned {
		t.hasWarned = true
		t.log.Warn("cannot tell whether some watched files are open; they are reported after the settle time",
			"directory", t.root, "error", err)
	}
}

// fullPath does not clean its result, so that the root's path ends in "/." and a link there is followed.
func (t *writerTracker) fullPath(name string) string { return t.root + "/" + name }

// watch tracks the files in a directory, whose name is relative to the root. Each scan must call it again.
func (t *writerTracker) watch(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readEvents() // the scan itself causes events, by opening directories
	t.addWatch(name)
}

func (t *writerTracker) addWatch(name string) {
	wd, err := unix.InotifyAddWatch(t.fd, t.fullPath(name), watchedEvents|unix.IN_ONLYDIR|unix.IN_DONT_FOLLOW|unix.IN_EXCL_UNLINK)
	if errors.Is(err, unix.ENOSPC) {
		t.warnOnce(errors.New("too many directories; raise fs.inotify.max_user_watches"))
	}
	if err != nil {
		delete(t.descriptors, name)
		return // the scan reports a directory that is unreadable
	}

	t.dirs[wd] = &watchedDir{name: name, lastScan: t.scans}
	t.descriptors[name] = wd
}

// addNewTree watches a new directory without waiting for the next scan, by when a writer may have paused.
// isCreated is false for a directory that was moved.
func (t *writerTracker) addNewTree(top string, isCreated bool) {
	_ = fs.WalkDir(os.DirFS(t.root), top, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // the scan reports the error
		}
		if !entry.IsDir() {
			if key := t.keyOf(name); isCreated && t.dirs[key.dir] != nil && t.files[key] == nil {
				t.track(key, &activity{closedSize: t.size(key), mayHaveWriter: true})
			}
			return nil
		}
		if strings.HasPrefix(entry.Name(), ".") {
			return fs.SkipDir
		}
		t.addWatch(name)
		return nil
	})
}

// finishScan stops tracking the directories that have left the tree.
func (t *writerTracker) finishScan() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readEvents()
	clear(t.moving) // these files were moved out of the tree

	for wd, dir := range t.dirs {
		if dir.lastScan < t.scans-1 { // one scan can miss a directory that is being renamed
			_, _ = unix.InotifyRmWatch(t.fd, uint32(wd))
			delete(t.dirs, wd)
		}
	}
	for name, wd := range t.descriptors {
		if dir := t.dirs[wd]; dir == nil || dir.name != name {
			delete(t.descriptors, name)
		}
	}
	for key := range t.files {
		if t.dirs[key.dir] == nil {
			delete(t.files, key)
		}
	}
	t.scans++
}

// writingSince reports whether a writer has created or changed the file without closing it yet, and when.
func (t *writerTracker) writingSince(name string) (since time.Time, isWriting bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readEvents()

	key := t.keyOf(name)
	file := t.files[key]
	if file == nil || file.changedAt.IsZero() {
		return time.Time{}, false
	}
	return file.changedAt, file.opens > 0 || file.isModified && t.size(key) > file.closedSize
}

// hasUnseenWriter reports whether a file has a writer that writingSince misses. Call it only for a file that has
// settled, because opening the file for writing during the check blocks, or fails with EAGAIN under O_NONBLOCK.
func (t *writerTracker) hasUnseenWriter(name string) bool {
	t.mu.Lock()
	file := t.files[t.keyOf(name)]
	mayHaveWriter := file != nil && file.mayHaveWriter
	t.mu.Unlock()
	return mayHaveWriter && isOpenForWriting(t.fullPath(name))
}

func (t *writerTracker) keyOf(name string) fileKey {
	return fileKey{t.descriptors[path.Dir(name)], path.Base(name)}
}

// size returns a file's size, or -1 if it cannot be read.
func (t *writerTracker) size(key fileKey) int64 {
	info, err := os.Lstat(t.fullPath(path.Join(t.dirs[key.dir].name, key.base)))
	if err != nil {
		return -1
	}
	return info.Size()
}

// readEvents handles the queued events. See inotify(7) for their format.
func (t *writerTracker) readEvents() (sawWrite bool) {
	for {
		n, err := unix.Read(t.fd, t.buf[:])
		if err != nil {
			return sawWrite
		}

		for rest := t.buf[:n]; len(rest) > 0; {
			var event unix.InotifyEvent
			start, _ := binary.Decode(rest, binary.NativeEndian, &event) // a read returns only whole events
			end := start + int(event.Len)
			t.handleEvent(event, string(bytes.TrimRight(rest[start:end], "\x00")))
			sawWrite = sawWrite || event.Mask == unix.IN_MODIFY
			rest = rest[end:]
		}

		// A read that left room for another event emptied the queue. Reading on could last as long as a busy writer.
		if n+unix.SizeofInotifyEvent+unix.NAME_MAX+1 <= len(t.buf) {
			return sawWrite
		}
	}
}

func (t *writerTracker) handleEvent(event unix.InotifyEvent, base string) {
	dir := t.dirs[int(event.Wd)]
	switch {
	case event.Mask&unix.IN_Q_OVERFLOW != 0:
		clear(t.files) // if a close was lost, its file would never be reported
		t.warnOnce(errors.New("too many changes; raise fs.inotify.max_queued_events"))
	case dir == nil || base == "": // not about an entry of a watched directory
	case event.Mask&unix.IN_ISDIR == 0:
		t.handleFileEvent(event, fileKey{int(event.Wd), base})
	case event.Mask&(unix.IN_CREATE|unix.IN_MOVED_TO) != 0:
		t.addNewTree(path.Join(dir.name, base), event.Mask&unix.IN_CREATE != 0)
	}
}

func (t *writerTracker) handleFileEvent(event unix.InotifyEvent, key fileKey) {
	file := t.files[key]
	switch event.Mask {
	case unix.IN_CREATE:
		// A writer's open event follows. Without one, the file is a link, or its writer is not local.
		t.track(key, &activity{changedAt: time.Now(), closedSize: math.MaxInt64})
	case unix.IN_MODIFY:
		if file == nil {
			file = &activity{closedSize: -1}
			t.track(key, file)
		}
		if file.changedAt.IsZero() {
			file.changedAt = time.Now()
		}
		file.isModified = true
	case unix.IN_OPEN:
		if file != nil {
			file.opens++
		}
	case unix.IN_CLOSE_NOWRITE:
		if file != nil {
			file.opens = max(0, file.opens-1)
		}
	case unix.IN_CLOSE_WRITE:
		t.track(key, &activity{closedSize: t.size(key), mayHaveWriter: true})
	case unix.IN_MOVED_FROM:
		t.moving[event.Cookie] = file
		delete(t.files, key)
	case unix.IN_MOVED_TO:
		file = t.moving[event.Cookie]
		delete(t.moving, event.Cookie)
		if file == nil || file.changedAt.IsZero() && file.opens == 0 {
			file = &activity{closedSize: t.size(key)}
		}
		t.track(key, file)
	case unix.IN_DELETE:
		delete(t.files, key)
	}
}

func (t *writerTracker) track(key fileKey, file *activity) {
	if t.files[key] != nil || len(t.files) < maxTrackedFiles {
		t.files[key] = file
	}
}
