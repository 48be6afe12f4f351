package datadir

import "slices"

// SplitBrain is the evidence that a one-node cluster runs alongside the real cluster. It identifies
// the node of the real cluster that connected to this node.
type SplitBrain struct {
	NodeID    string `json:"node"`
	Address   string `json:"address"`
	ClusterID string `json:"cluster"`
	// ExpectedNodeID is the member that the other node expected at this node's address. It is empty
	// if OutdatedCopy is set.
	ExpectedNodeID string `json:"expected,omitempty"`
	// OutdatedCopy is true if both nodes have the same cluster ID, and this directory is a copy from
	// before the other node joined.
	OutdatedCopy bool `json:"outdated_copy,omitempty"`
}

// SplitBrain returns the evidence that RecordSplitBrain stored, and whether there is any.
func (d *Dir) SplitBrain() (SplitBrain, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.identity.SplitBrain == nil {
		return SplitBrain{}, false
	}
	return *d.identity.SplitBrain, true
}

// RecordSplitBrain stores s until LeaveCluster is called. It does nothing if evidence is already
// stored, or if LeaveCluster has dismissed the cluster that s names. If the write fails, SplitBrain
// still returns s, and the next call to SetClusterID writes it again.
func (d *Dir) RecordSplitBrain(s SplitBrain) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.identity.SplitBrain != nil || slices.Contains(d.identity.DismissedClusterIDs, s.ClusterID) {
		return nil
	}
	d.identity.SplitBrain = &s
	return d.saveIdentity()
}
