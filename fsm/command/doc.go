// Package command is the vocabulary of the log: every kind of fact that the
// leader may record, and how an entry of the log is encoded.
//
// An Entry is what one Raft log entry carries: the leader's clock, the version of the
// program that wrote it, and many Items. An Item is a Command, the namespace that it
// belongs to, on whose behalf it was proposed, and, when somebody may ask for it again,
// the Request that it is a part of. The leader computes everything that needs a clock,
// randomness or a policy and puts it into the command; the state machine (fsm) only
// checks preconditions and stores. A Result answers each item.
//
// What is known of a kind stands in one table: its name, how an empty command is made,
// whether it creates what takes memory for good, and since which version of the schema
// it is there. Decoding, the leader's refusals and apply ask the table; what each kind
// does is in the table of fsm. A new command is a struct with its Kind, a line in either
// table, and a sample in the tests, which miss whatever is left out.
//
// Decoders skip fields that they do not know, so a new field needs a new cluster version
// (see Newer and docs/compatibility.md). A new Kind comes with a new version of the schema, because the cluster's schema
// becomes newer only when every node knows it: before that the leader refuses the
// command, and it is never in the log. A node that meets an unknown Kind stops, naming
// the version that wrote it.
//
// A list in a command holds at most 100,000 elements. Encoding refuses more, so
// that decoding may: a damaged length must not make a node allocate gigabytes. A
// byte string has a limit of its own in its field's tag, 64 MiB, which is what one
// command may have: nothing may be encoded that cannot be decoded, because every
// node would stop at it for good.
package command

//go:generate go run ../../internal/msgpgen job.go
//go:generate go run ../../internal/msgpgen schedule.go
//go:generate go run ../../internal/msgpgen cluster.go
//go:generate go run ../../internal/msgpgen settings.go
//go:generate go run ../../internal/msgpgen result.go
