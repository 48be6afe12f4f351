package datadir

import "slices"

// SplitBrainEvidence records evidence that this node is running as a one-node cluster, separate from the
// real cluster. The evidence is a connection from a node of the real cluster, and the fields
// identify that node.
type SplitBrainEvidence struct {
	NodeID    string `json:"node"`
	Address   string `json:"address"`
	ClusterID string `json:"cluster"`
	// ExpectedNodeID is the ID of the cluster member that the connecting node expected to find at
	// this node's address. It is empty if OutdatedCopy is set.
	ExpectedNodeID string `json:"expected,omitempty"`
	// OutdatedCopy is true if this data directory is a copy from before the node NodeID joined the
	// cluster. Both nodes then have the same cluster ID.
	OutdatedCopy bool `json:"outdated_copy,omitempty"`
}

// SplitBrain returns the evidence that RecordSplitBrain stored, and whether there is any.
func (d *Dir) SplitBrain() (SplitBrainEvidence, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.identity.SplitBrain == nil {
		return SplitBrainEvidence{}, false
	}
	return *d.identity.SplitBrain, true
}

// RecordSplitBrain stores the evidence of a split brain. The evidence is kept until LeaveCluster
// is called. RecordSplitBrain does nothing if evidence is already stored, or if LeaveCluster has
// dismissed the cluster evidence.ClusterID.
//
// If the disk write fails, the evidence stays in memory, so [Dir.SplitBrain] still returns it. The
// next call to SetClusterID retries the write.
func (d *Dir) RecordSplitBrain(evidence SplitBrainEvidence) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.identity.SplitBrain != nil || slices.Contains(d.identity.DismissedClusterIDs, evidence.ClusterID) {
		return nil
	}
	d.identity.SplitBrain = &evidence
	return d.saveIdentity()
}
