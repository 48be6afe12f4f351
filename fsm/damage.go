package fsm

import (
	"errors"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/fsm/internal/segment"
)

// Damage describes the first damage found since the database was opened, replaced or successfully
// verified. It returns "" if none was found.
func (m *Machine) Damage() string {
	if problem := m.damage.Load(); problem != nil {
		return *problem
	}
	return ""
}

// RecordIfDamage makes Damage report err if it shows that the database is damaged or inconsistent.
// It returns err. It does not call Config.OnDamage, so the node keeps its database.
func (m *Machine) RecordIfDamage(err error) error {
	if integrity.IsInconsistent(err) || database.IsMissingOrDamaged(err) || errors.Is(err, segment.ErrInvalidBlock) {
		m.damage.CompareAndSwap(nil, new(database.Problem(err)))
	}
	return err
}

func (m *Machine) onReadError(err error) {
	if database.IsMissingOrDamaged(m.RecordIfDamage(err)) {
		m.cfg.OnDamage(err)
	}
}
