package command

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/tinylib/msgp/msgp"
)

// Command is one kind of fact: a pointer to one of the structs of this package.
type Command interface {
	// Kind is the number under which the command is stored.
	Kind() Kind
	msgp.Marshaler
	msgp.Unmarshaler
	msgp.Sizer
}

// Item is one command of an entry.
type Item struct {
	// Request makes a repeated proposal get the first one's result instead of
	// happening twice. Nil for commands whose preconditions already do that.
	Request *Request
	// RequestPart is which part of the request this is, when it takes several commands.
	RequestPart uint32
	// Namespace is where the command belongs; "" means job.DefaultNamespace, the only one
	// that there is. Actor is on whose behalf it was proposed: the name of the token that
	// a request came with; "" is nobody that is known, or the cluster itself.
	Namespace, Actor string
	Command          Command
}

// Entry is what one log entry carries.
type Entry struct {
	// LeaderTime is the leader's clock when it proposed. The state machine takes the time
	// of the entry before when that is later.
	LeaderTime job.Time
	// WriterVersion is that of the program that wrote the entry.
	WriterVersion string
	Items         []Item
}

// MaxItemsPerEntry bounds what the decoder takes, far above what the proposer makes.
const MaxItemsPerEntry = 100_000

// entryFormat is the first byte of an entry. A new layout gets a new number.
const entryFormat = 3

// UnknownKindError is returned by Decode when an entry holds a command that this
// program does not know. The node must stop: passing over it would let its state
// diverge.
type UnknownKindError struct {
	Kind          Kind
	WriterVersion string
}

// Error implements error.
func (e *UnknownKindError) Error() string {
	return fmt.Sprintf("the log holds a command of kind %d, written by version %q, that this version does not know; start this node with that version or a newer one", e.Kind, e.WriterVersion)
}

var errMalformedEntry = errors.New("entry: truncated or malformed")

// Append encodes e at the end of b. The layout is the format byte, then in
// MessagePack: time, version, number of items, and for each item its namespace and actor
// (see Item.appendNamespaceAndActor), its kind, its request (see Item.appendRequest), and its command
// as a map.
func (e *Entry) Append(b []byte) ([]byte, error) {
	b = append(b, entryFormat)
	b = msgp.AppendInt64(b, int64(e.LeaderTime))
	b = msgp.AppendString(b, e.WriterVersion)
	b = msgp.AppendArrayHeader(b, uint32(len(e.Items))) //nolint:gosec // bounded by MaxItemsPerEntry
	var err error
	var before *Item
	for i := range e.Items {
		if b, err = e.Items[i].append(b, before); err != nil {
			return nil, fmt.Errorf("encode item %d: %w", i, err)
		}
		before = &e.Items[i]
	}
	return b, nil
}

func (it *Item) append(b []byte, before *Item) ([]byte, error) {
	b, err := it.appendNamespaceAndActor(b, before)
	if err != nil {
		return nil, err
	}
	b = msgp.AppendUint8(b, uint8(it.Command.Kind()))
	b = it.appendRequest(b, before)
	return it.Command.MarshalMsg(b)
}

// MaxEncodedSize is an upper bound for the encoded size of the item, in bytes.
func (it *Item) MaxEncodedSize() int {
	return it.namespaceAndActorSize() + 2 + it.Request.maxEncodedSize() + it.Command.Msgsize()
}

// Decode reads an entry, packed or not. The result does not share memory with b.
func Decode(b []byte) (*Entry, error) {
	if len(b) == 0 {
		return nil, errMalformedEntry
	}
	if b[0] == compressedFormat {
		return decodeCompressed(b[1:])
	}
	if b[0] != entryFormat {
		return nil, fmt.Errorf("entry: layout %d is not known to this version; start this node with the version that wrote it or a newer one", b[0])
	}
	t, b, err := msgp.ReadInt64Bytes(b[1:])
	if err != nil {
		return nil, fmt.Errorf("entry time: %w", err)
	}
	e := &Entry{LeaderTime: job.Time(t)}
	if e.WriterVersion, b, err = msgp.ReadStringBytes(b); err != nil {
		return nil, fmt.Errorf("entry version: %w", err)
	}
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil {
		return nil, fmt.Errorf("entry size: %w", err)
	}
	if n > MaxItemsPerEntry || int(n) > len(b) {
		return nil, errMalformedEntry
	}
	e.Items = make([]Item, n)
	var before *Item
	for i := range e.Items {
		if b, err = e.Items[i].decode(b, before, e.WriterVersion); err != nil {
			return nil, fmt.Errorf("entry item %d: %w", i, err)
		}
		before = &e.Items[i]
	}
	if len(b) != 0 {
		return nil, errMalformedEntry
	}
	return e, nil
}

func (it *Item) decode(b []byte, before *Item, version string) ([]byte, error) {
	b, err := it.decodeNamespaceAndActor(b, before)
	if err != nil {
		return nil, err
	}
	k, b, err := msgp.ReadUint8Bytes(b)
	if err != nil {
		return nil, err
	}
	if b, err = it.decodeRequest(b, before); err != nil {
		return nil, err
	}
	if it.Command = newPooled(Kind(k)); it.Command == nil {
		return nil, &UnknownKindError{Kind: Kind(k), WriterVersion: version}
	}
	return it.Command.UnmarshalMsg(b)
}
