package model

// After a restore or recovery, agents and clients may hold a version number that the cluster now
// associates with other contents, or that is higher than the stored one. The functions in this file
// raise a row's version to the counter base, which is higher than every number issued before. See
// docs/decisions/0028-counter-base.md.

// RebaseTwin raises the versions of a twin's documents to base, so that the leader sends the
// desired state again. It also marks the reported state as unconfirmed.
func RebaseTwin(t *Twin, base uint64) {
	if t.Desired.Version != 0 {
		t.Desired.Version = base
	}
	if t.Reported.Version != 0 {
		t.Reported.Version = base
	}
	t.RequireConfirmation()
}
