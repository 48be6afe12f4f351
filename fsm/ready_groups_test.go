package fsm

import "context"

// ReadyGroups lists all groups of pending jobs.
func (m *Machine) ReadyGroups(ctx context.Context) ([]ReadyGroup, error) {
	var groups []ReadyGroup
	var last ReadyGroup
	for {
		found, err := m.NextReadyGroup(ctx, &last)
		if err != nil || !found {
			return groups, err
		}
		groups = append(groups, last)
	}
}
