package command

import "github.com/orrery-io/orrery/internal/model"

//go:generate go run ../../internal/cmd/msgpgen audit.go

// RecordAudit adds an entry to the audit log, for an action that has no command of its own. For an
// action that has one, use Item.Audit.
type RecordAudit struct {
	Entry model.AuditEntry `msg:"e"`
}

// Kind implements Command.
func (*RecordAudit) Kind() Kind { return KindRecordAudit }
