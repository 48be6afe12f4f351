package wording

import (
	"strings"

	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

var auditCatalog = map[*fact.Code]message{
	fact.AuditBatch:         {text: "batch< {description}>"},
	fact.AuditCause:         {text: "from {kind} {name}"},
	fact.AuditChain:         {text: "from run {root} ({workflows})"},
	fact.AuditCommand:       {text: "{command}<, ID {id}><, {count} affected><, {option}>"},
	fact.AuditCreated:       {text: "{subject}<, created by {creator}>"},
	fact.AuditExecution:     {text: "{job}<, for {origin}><, on agents {selector}>"},
	fact.AuditForced:        {text: "forced"},
	fact.AuditJob:           {text: "type {type} in queue {queue}"},
	fact.AuditJoinToken:     {text: "join token< created by {creator}>"},
	fact.AuditMoreRows:      {text: "{count} more"},
	fact.AuditMute:          {text: "from={from} until={until}"},
	fact.AuditOwner:         {text: "{kind}< {name}>"},
	fact.AuditRecordedInput: {text: "with recorded input"},
	fact.AuditRetry:         {text: "<from step {from}><only step {only}>"},
	fact.AuditRole:          {text: "{role} in {namespace}< (queues {queues})>< (types {types})>< (workflows {workflows})>< (secrets {secrets})>"},
	fact.AuditRun:           {text: "run {run} of workflow {workflow} version {version}"},
	fact.AuditSchedule:      {text: "schedule {schedule}"},
	fact.AuditStep:          {text: "{step|step} of {run}"},
	fact.AuditToken:         {text: "{kind} token of {identity}"},
	fact.AuditType:          {text: "type {type}<, run as {identity}>"},
	fact.AuditWindow:        {text: "window {window}"},
	fact.AuditWorkflow:      {text: "workflow {workflow}<, run as {identity}>"},
}

// AuditEntry words an audit entry, and adds its changes to its detail.
func AuditEntry(row *model.AuditEntry) *model.AuditEntry {
	entry := *row
	entry.Subject = Text(row.Subject)
	entry.Changes = nil

	details := []string{Text(row.Detail)}
	if row.Continues != 0 {
		details[0] = "continued"
	}

	word := func(value *string) *string { return new(Text(*value)) }
	for _, change := range row.Changes {
		change.Removed = Each(change.Removed, word)
		change.Added = Each(change.Added, word)
		entry.Changes = append(entry.Changes, change)
		details = append(details, changeText(change))
	}

	entry.Detail = strings.TrimPrefix(strings.Join(details, "; "), "; ")
	return &entry
}

func changeText(c model.FieldChange) string {
	removed, added := strings.Join(c.Removed, ", "), strings.Join(c.Added, ", ")
	argument, isArgument := strings.CutPrefix(c.Field, "request.")
	switch {
	case isArgument:
		return argument + " " + added
	case removed == "":
		return c.Field + ": added " + added
	case added == "":
		return c.Field + ": removed " + removed
	}
	return c.Field + ": replaced " + removed + " with " + added
}
