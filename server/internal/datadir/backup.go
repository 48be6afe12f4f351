package datadir

// BackupState is what a node stores about its cluster's continuous backup.
type BackupState struct {
	ClusterID string `json:"cluster"`
	// BranchIndex is the last log index that the cluster inherited, if it was rebuilt or recovered on this node.
	BranchIndex uint64 `json:"branch_index,omitempty"`
	// Location is the last location that is known to have held the backup.
	Location string `json:"location,omitempty"`
}

// BackupState returns the state that is stored for a cluster, which may be empty.
func (d *Dir) BackupState(clusterID string) BackupState {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.identity.Backup.ClusterID != clusterID {
		return BackupState{ClusterID: clusterID}
	}
	return d.identity.Backup
}

// SetBackupState replaces the stored state.
func (d *Dir) SetBackupState(s BackupState) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.identity.Backup = s
	return d.saveIdentity()
}
