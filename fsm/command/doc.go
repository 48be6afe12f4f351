// Package command defines the commands in the Raft log and the encoding of log entries.
//
// An [Entry] holds the leader's time and a list of items. An [Item] is a [Command] with its
// namespace, its actor and an optional [IdempotentRequest] that makes it idempotent. The leader computes
// everything that needs a clock, randomness or a policy and puts it into the command. Package fsm
// checks preconditions, stores the change and returns a [Result] for each item.
//
// To add a command, define its struct, add it to the tables in kinds.go and to a component in fsm/internal/apply,
// and add a sample to the tests. A new command or field needs a new schema version, because
// decoders skip unknown fields and a node stops at an unknown kind; see [VersionGated] and
// docs/internals/compatibility.md.
//
// A list in a command has at most 100,000 elements, and a byte string at most 64 MiB. The decoder
// enforces these limits so that a corrupt length cannot exhaust memory. Every command that can be
// encoded must also be decodable, because an undecodable entry would stop every node permanently.
//
//   - kinds.go: the table of all commands; version.go: the schema version that a command needs
//   - job.go, schedule.go, run.go, batch.go and others: the commands, by resource
//   - entry.go, scope.go, request.go, compress.go: the encoding of entries
//   - result.go: results; subjects.go: the jobs that a command changes or submits
//   - full_disk.go: the commands that are allowed while the disk is full
package command

//go:generate go run ../../internal/cmd/msgpgen job.go
//go:generate go run ../../internal/cmd/msgpgen schedule.go
//go:generate go run ../../internal/cmd/msgpgen cluster.go
//go:generate go run ../../internal/cmd/msgpgen settings.go
//go:generate go run ../../internal/cmd/msgpgen result.go
