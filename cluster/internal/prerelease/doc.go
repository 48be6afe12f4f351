// Package prerelease reads the data of the last build before version 0.1.0 (commit c240dac18). That
// data differs from version 0.1.0 in three ways:
//
//   - The command kinds from 68 on had other numbers. Nothing in a log entry or a data directory shows
//     which numbers it uses. Old entries are therefore never sent to another node ([Log]), and are
//     translated only in a continuous backup ([Entry]).
//   - The heads of a continuous backup had another prefix ([Heads]), which identifies the writer.
//   - A "local" schedule named the agent that ran it. It becomes an ordinary schedule that requires
//     that agent ([ScheduleEdits], model.ScheduleSpec.RequireFormerAgent).
//
// The fixtures are in internal/testing/compat/testdata/prerelease.
package prerelease
