package datadir

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/text/remedy"
)

// layoutVersion is the version of the directory layout. A node rejects a directory with a newer
// layout, because the node could damage the data in it.
const layoutVersion = 1

// nodeIdentity is the content of node.json.
type nodeIdentity struct {
	LayoutVersion int `json:"layout"`
	// NodeID is the node's ID. It never changes, even if the node's address does.
	NodeID string `json:"node"`
	// CreatedAt is when the directory was created, or zero if that is unknown.
	CreatedAt time.Time `json:"created_at,omitzero"`
	// ClusterID is the ID of the directory's cluster, or empty until it is known.
	ClusterID string `json:"cluster,omitempty"`
	// PeerAddresses are the last known cluster addresses of the other members. The node uses them to find
	// its cluster after a restart.
	PeerAddresses []string `json:"peers,omitempty"`
	// SeenMemberIDs are the IDs of all other nodes that this node has ever seen as members. The
	// list includes former members.
	SeenMemberIDs []string `json:"members,omitempty"`
	// SplitBrain is set if the node has discovered that it is running as a one-node cluster,
	// separate from the real cluster.
	SplitBrain *SplitBrainEvidence `json:"split_brain,omitempty"`
	// DismissedClusterIDs lists the rival clusters that the operator has chosen to ignore. If the
	// operator recovers this node to keep its data after a split brain, the cluster named in
	// SplitBrain is added here.
	DismissedClusterIDs []string `json:"dismissed_clusters,omitempty"`
	// Backup is empty until the cluster is recovered on this node, or has a continuous backup.
	Backup BackupState `json:"backup,omitzero"`
	// WriterVersion is the version of the program that wrote the file.
	WriterVersion string `json:"version"`
}

// identityError reports that a data directory has a damaged node.json, or data without a node.json.
type identityError struct{ problem, dir string }

func (e *identityError) Error() string { return e.problem + "; " + remedy.RejoinOrRecoverAdvice(e.dir) }

// loadIdentity reads node.json. If the directory holds no node's data, it creates a new identity instead.
func (d *Dir) loadIdentity() error {
	file := filepath.Join(d.path, IdentityFile)
	content, err := os.ReadFile(file)
	switch {
	case errors.Is(err, fs.ErrNotExist) && HasDatabaseOrLog(d.path):
		problem := fmt.Sprintf("the data directory %s has a db or raft directory but no node.json", d.path)
		return &identityError{problem: problem, dir: d.path}
	case errors.Is(err, fs.ErrNotExist):
		if err := d.checkNoUnfinishedRebuild(); err != nil {
			return err
		}
		d.identity = nodeIdentity{
			LayoutVersion: layoutVersion,
			NodeID:        newNodeID(),
			CreatedAt:     time.Now().UTC(),
			WriterVersion: d.programVersion,
		}
		d.isNewNode = true
		return d.saveIdentity()
	case err != nil:
		return explainPathError(file, err)
	}

	err = json.Unmarshal(content, &d.identity)
	if err != nil || d.identity.NodeID == "" || d.identity.LayoutVersion == 0 {
		return &identityError{problem: file + " is damaged", dir: d.path}
	}
	if d.identity.LayoutVersion > layoutVersion {
		return fmt.Errorf("the data directory %s was written by Orrery %s with layout %d, but this version (%s) supports only layout %d; "+
			"start the node with that version or a newer one",
			d.path, d.identity.WriterVersion, d.identity.LayoutVersion, d.programVersion, layoutVersion)
	}
	return nil
}

func newNodeID() string { return "n-" + strings.ToLower(rand.Text()[:10]) }

// NodeID returns the ID of the node.
func (d *Dir) NodeID() string { return d.identity.NodeID }

// CreatedAt returns when the directory was created, or zero if that is unknown.
func (d *Dir) CreatedAt() time.Time { return d.identity.CreatedAt }

// ClusterID returns the ID of the directory's cluster, or "" if it has none yet.
func (d *Dir) ClusterID() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity.ClusterID
}

// SetClusterID records the directory's cluster ID. It ignores an empty ID. It returns an error if
// the directory already belongs to a different cluster.
func (d *Dir) SetClusterID(id string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if id == "" || d.identity.ClusterID == id {
		// Nothing changes, but the file is still outdated if the last write failed.
		if d.lastSaveFailed {
			return d.saveIdentity()
		}
		return nil
	}

	if d.identity.ClusterID != "" {
		return fmt.Errorf("%s; put the original db directory back if you have it; %s",
			d.ClusterMismatchMessage(id), remedy.RejoinOrRecoverAdvice(d.path))
	}
	d.identity.ClusterID = id
	d.identity.WriterVersion = d.programVersion
	return d.saveIdentity()
}

// ClusterMismatchMessage describes a database whose cluster ID differs from that of the data
// directory.
func (d *Dir) ClusterMismatchMessage(databaseClusterID string) string {
	return fmt.Sprintf("parts of two clusters were mixed: the data directory %s belongs to cluster %s, but its database belongs to cluster %s",
		d.path, d.identity.ClusterID, databaseClusterID)
}

// LeaveCluster clears the cluster ID and the list of members. It also clears the SplitBrainEvidence record.
// The rival cluster in that record is added to DismissedClusterIDs, so that the node ignores it
// from now on.
func (d *Dir) LeaveCluster() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.identity.SplitBrain; s != nil {
		d.identity.DismissedClusterIDs = append(d.identity.DismissedClusterIDs, s.ClusterID)
	}

	d.identity.ClusterID = ""
	d.identity.PeerAddresses = nil
	d.identity.SeenMemberIDs = nil
	d.identity.SplitBrain = nil
	return d.saveIdentity()
}

// SetPeers stores the addresses and IDs of the other members. The addresses replace the stored
// addresses. The IDs are added to SeenMemberIDs, which also keeps the IDs of former members.
func (d *Dir) SetPeers(ids, addrs []string) error {
	addrs = slices.Sorted(slices.Values(addrs))
	d.mu.Lock()
	defer d.mu.Unlock()

	ids = sliceutil.SortedSet(slices.Concat(ids, d.identity.SeenMemberIDs))
	if slices.Equal(d.identity.PeerAddresses, addrs) && slices.Equal(d.identity.SeenMemberIDs, ids) {
		return nil
	}
	d.identity.PeerAddresses = addrs
	d.identity.SeenMemberIDs = ids
	return d.saveIdentity()
}

// PeerAddresses returns the addresses that SetPeers last stored.
func (d *Dir) PeerAddresses() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.identity.PeerAddresses)
}

// HasSeenMember reports whether the given node has ever been recorded as a member.
func (d *Dir) HasSeenMember(node string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.identity.SeenMemberIDs, node)
}

// HasSeenAnyMember reports whether any other node has ever been recorded as a member.
func (d *Dir) HasSeenAnyMember() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.identity.SeenMemberIDs) > 0
}

// saveIdentity replaces node.json atomically. If the write fails, the next call to SetClusterID
// tries to write the file again.
func (d *Dir) saveIdentity() error {
	content, err := json.MarshalIndent(d.identity, "", "  ")
	if err != nil {
		return fmt.Errorf("encode node.json: %w", err)
	}

	file := filepath.Join(d.path, IdentityFile)
	if err := d.fileChecker.Check(); err != nil {
		return err // the directory was moved or replaced, so writing could overwrite another node's file
	}
	// The write replaces the file, which the checker would report as a loss. Stop watching it meanwhile.
	d.fileChecker.SetGroup("identity")
	err = atomicfs.WriteFile(file, append(content, '\n'))
	d.fileChecker.SetGroup("identity", file)
	d.lastSaveFailed = err != nil
	if err != nil {
		return explainPathError(file, err)
	}
	return nil
}
