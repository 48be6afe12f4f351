// Package jobcodec encodes the types of package job as MessagePack, so that they need no such methods
// of their own.
//
// Each type here is a generated mirror: it has the same fields as the public type with the same name,
// so a pointer converts without a copy.
//
//	b, err := (*jobcodec.Retry)(&retry).MarshalMsg(nil)
//
// Commands and stored rows contain the value types, so a change to their encoding needs a new cluster
// version. [Job] and [Spec] are used only in responses (list.go).
package jobcodec

//go:generate go run ../../cmd/msgpgen -mirrors
