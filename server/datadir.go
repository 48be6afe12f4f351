package server

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/orrery-io/orrery/internal/atomicfs"
	"github.com/orrery-io/orrery/internal/remedy"
	"golang.org/x/sys/unix"
)

// layoutVersion is the version of the data folder's layout. A node refuses a folder of
// a newer layout, because it could damage what it does not understand.
const layoutVersion = 1

// nodeIdentity is what node.json holds.
type nodeIdentity struct {
	Layout int `json:"layout"`
	// Node is the node's id: made once, kept for ever, whatever its address is.
	Node string `json:"node"`
	// Cluster is the cluster the folder belongs to; empty until it is known.
	Cluster string `json:"cluster,omitempty"`
	// Peers are the cluster addresses of the other servers when they were last seen:
	// with them a node finds its cluster again after a restart.
	Peers []string `json:"peers,omitempty"`
	// Members are the IDs of all other nodes that this node has seen as members, including former ones.
	Members []string `json:"members,omitempty"`
	// Version is that of the program that wrote the file.
	Version string `json:"version"`
}

// dataDir is an open data folder. It is locked until close.
type dataDir struct {
	path string
	lock *os.File
	// created is set if the directory had no node before.
	created bool
	// pins holds every file that a restart needs.
	pins atomicfs.Pins

	mu      sync.Mutex   // setCluster and setPeers
	unsaved bool         // the last save failed
	id      nodeIdentity // Node never changes
}

// identityError reports that a data directory has a damaged node.json, or data without a node.json.
type identityError struct{ problem, dir string }

func (e *identityError) Error() string { return e.problem + "; " + remedy.RejoinOrRecover(e.dir) }

// openDataDir creates the directory if it is missing, locks it, and reads or creates the node's
// identity. Its errors are written for the operator.
func openDataDir(path, version string) (*dataDir, error) {
	d, err := lockDataDir(path)
	if err != nil {
		return nil, err
	}
	if err := d.loadIdentity(version); err != nil {
		_ = d.close()
		return nil, err
	}
	d.pins.Set("lock", d.lock.Name())
	d.pins.Set("identity", d.join("node.json"))
	return d, nil
}

// lockDataDir is openDataDir without reading the identity.
func lockDataDir(path string) (*dataDir, error) {
	if path == "" {
		return nil, configErrorf("no data folder was given; name one with --data DIR")
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("data folder %s: %w", path, err)
	}
	if err := checkMounted(abs); err != nil {
		return nil, err
	}
	if err := atomicfs.MkdirAll(abs); err != nil {
		return nil, explainPathError(abs, err)
	}
	// A folder that is somebody else's gets no file of ours.
	if err := checkEmptyOrDataDir(abs); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(filepath.Join(abs, "LOCK"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, explainPathError(abs, err)
	}
	d := &dataDir{path: abs, lock: lock}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		holder := d.lockHolder()
		_ = lock.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("the data folder %s is in use by another node%s; stop that one, or give this one another folder with --data DIR", abs, holder)
		}
		return nil, explainPathError(abs, err)
	}
	// The process id only helps a person to find the holder; the lock itself is
	// the kernel's.
	if err := lock.Truncate(0); err == nil {
		_, _ = lock.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	}
	return d, nil
}

// lockHolder says which process wrote its id into the lock file.
func (d *dataDir) lockHolder() string {
	b, err := os.ReadFile(d.lock.Name())
	if pid := strings.TrimSpace(string(b)); err == nil && pid != "" {
		return " (process " + pid + ")"
	}
	return ""
}

func (d *dataDir) loadIdentity(version string) error {
	file := filepath.Join(d.path, "node.json")
	b, err := os.ReadFile(file)
	switch {
	case errors.Is(err, fs.ErrNotExist) && hasData(d.path):
		return &identityError{fmt.Sprintf("the data directory %s has a db or raft directory but no node.json", d.path), d.path}
	case errors.Is(err, fs.ErrNotExist):
		d.id = nodeIdentity{Layout: layoutVersion, Node: newNodeID(), Version: version}
		d.created = true
		return d.save()
	case err != nil:
		return explainPathError(file, err)
	}
	if err := json.Unmarshal(b, &d.id); err != nil || d.id.Node == "" || d.id.Layout == 0 {
		return &identityError{file + " is damaged", d.path}
	}
	if d.id.Layout > layoutVersion {
		return fmt.Errorf("the data folder %s was written by Orrery %s with layout %d, and this version (%s) knows only layout %d; start it with that version or a newer one", d.path, d.id.Version, d.id.Layout, version, layoutVersion)
	}
	return nil
}

func newNodeID() string { return "n-" + strings.ToLower(rand.Text()[:10]) }

// hasData reports whether a directory contains a node's database or log.
func hasData(path string) bool {
	return slices.ContainsFunc([]string{"db/CURRENT", "raft"}, func(name string) bool {
		_, err := os.Stat(filepath.Join(path, name))
		return err == nil
	})
}

// checkEmptyOrDataDir rejects a directory that is neither empty nor a node's data directory.
func checkEmptyOrDataDir(path string) error {
	entries, err := os.ReadDir(path)
	if err != nil {
		return explainPathError(path, err)
	}
	if hasData(path) || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "node.json" }) {
		return nil
	}
	for _, e := range entries {
		switch e.Name() {
		case "LOCK", "node.json.new", "lost+found":
		default:
			return fmt.Errorf("the folder %s is no data folder and not empty (it has %s); name the node's data directory with --data DIR, or an empty directory for a new node", path, e.Name())
		}
	}
	return nil
}

// setCluster remembers the cluster, and refuses a folder of another one.
func (d *dataDir) setCluster(id, version string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if id == "" || d.id.Cluster == id {
		if d.unsaved {
			return d.save()
		}
		return nil
	}
	if d.id.Cluster != "" {
		return fmt.Errorf("%s; put the original db directory back if you have it; %s", d.clusterMismatchMessage(id), remedy.RejoinOrRecover(d.path))
	}
	d.id.Cluster, d.id.Version = id, version
	return d.save()
}

// clusterMismatchMessage describes a database that belongs to another cluster than the data directory.
func (d *dataDir) clusterMismatchMessage(database string) string {
	return fmt.Sprintf("parts of two clusters were mixed: the data directory %s belongs to cluster %s, but its database belongs to cluster %s", d.path, d.id.Cluster, database)
}

// setPeers stores the addresses of the other members, and adds their IDs to those seen before.
func (d *dataDir) setPeers(ids, addrs []string) error {
	addrs = slices.Sorted(slices.Values(addrs))
	d.mu.Lock()
	defer d.mu.Unlock()
	ids = slices.Compact(slices.Sorted(slices.Values(slices.Concat(ids, d.id.Members))))
	if slices.Equal(d.id.Peers, addrs) && slices.Equal(d.id.Members, ids) {
		return nil
	}
	d.id.Peers, d.id.Members = addrs, ids
	return d.save()
}

// hasSeen reports whether this node has ever seen the given one as a member.
func (d *dataDir) hasSeen(node string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.id.Members, node)
}

// clusterID is the cluster that the folder belongs to, "" while there is none.
func (d *dataDir) clusterID() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id.Cluster
}

// peers returns what setPeers was given last.
func (d *dataDir) peers() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.id.Peers)
}

// save replaces node.json atomically. If it fails, the next call of setCluster retries.
func (d *dataDir) save() error {
	b, err := json.MarshalIndent(d.id, "", "  ")
	if err != nil {
		return fmt.Errorf("encode node.json: %w", err)
	}
	file := filepath.Join(d.path, "node.json")
	if err := d.pins.Check(); err != nil {
		return err // the path may now belong to another node
	}
	d.pins.Set("identity")
	err = atomicfs.WriteFile(file, append(b, '\n'))
	d.pins.Set("identity", file)
	if d.unsaved = err != nil; err != nil {
		return explainPathError(file, err)
	}
	return nil
}

// scratchDirName is the folder for files that nobody needs after a restart.
const scratchDirName = "scratch"

// resetSubdir makes a folder of the data folder, or empties it.
func (d *dataDir) resetSubdir(name string) error {
	path := d.join(name)
	if err := os.RemoveAll(path); err != nil {
		return explainPathError(path, err)
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return explainPathError(path, err)
	}
	return nil
}

func (d *dataDir) join(name string) string { return filepath.Join(d.path, name) }

// close releases the lock.
func (d *dataDir) close() error { return d.lock.Close() }

// explainPathError adds advice to a file system error. The directory may hold data, so the advice must
// not lead an existing node to start with an empty one.
func explainPathError(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("the data directory cannot be used: no permission for %s; make the user that runs Orrery the owner of the directory and its contents, or, for a new node, choose another directory with --data DIR", path)
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("the disk that holds %s is full; free some space and start again, nothing was damaged", path)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("the file system of %s is read-only; remount it read-write, or copy the data directory to a writable file system and name the copy with --data DIR", path)
	case errors.Is(err, syscall.EIO):
		return fmt.Errorf("the data directory cannot be used: %w; check the disk and its mount, then start the node again", err)
	case errors.Is(err, syscall.ENOTDIR):
		return fmt.Errorf("%s is not a folder; name one with --data DIR", path)
	default:
		return fmt.Errorf("the data folder cannot be used: %w", err)
	}
}
