package fsm

import (
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/model"
)

// DeclarationBytes returns the resident memory that a declaration uses.
func (*Machine) DeclarationBytes(d *model.Declaration) int { return tables.RowBytes(d) }

// MaxDeclarationBytes returns the resident memory that all declarations may use. It is below the size at which
// CheckResidentMemory rejects them, because a deleted row uses some memory until the next flush.
func (m *Machine) MaxDeclarationBytes() int { return m.cfg.MaxResidentBytes / 16 * 7 }
