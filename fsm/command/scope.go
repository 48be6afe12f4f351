package command

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/tinylib/msgp/msgp"
)

// MaxNameBytes is the maximum length of a namespace or actor name. It must be at least
// access.MaxNameBytes.
const MaxNameBytes = 200

// encodedNamespace returns the item's namespace, or "" for the default namespace.
func (it *Item) encodedNamespace() string {
	if it.Namespace == job.DefaultNamespace {
		return ""
	}
	return it.Namespace
}

// namespaceAndActorSize returns an upper bound on the bytes that appendNamespaceAndActor appends.
func (it *Item) namespaceAndActorSize() int {
	n := 1 + 2*(2+2) + len(it.Namespace) + len(it.Actor)
	if it.Credential != "" {
		n += 2 + 2 + len(it.Credential)
	}
	if it.Audit != nil {
		n += 2 + it.Audit.Msgsize()
	}
	return n
}

// appendNamespaceAndActor appends the item's namespace, actor and credential to b as a map. To save
// space, it appends nothing if these values are unchanged from the previous item. The "before"
// argument is that previous item. For the first item it is nil, which stands for the default
// namespace and no actor. The map also holds the audit entry, which later items do not inherit.
func (it *Item) appendNamespaceAndActor(b []byte, before *Item) ([]byte, error) {
	if before == nil {
		before = &Item{}
	}
	name := it.encodedNamespace()
	if it.Audit == nil && it.Actor == before.Actor && it.Credential == before.Credential && name == before.encodedNamespace() {
		return b, nil
	}
	if max(len(name), len(it.Actor), len(it.Credential)) > MaxNameBytes {
		return nil, fmt.Errorf("namespace or actor name is longer than %d bytes", MaxNameBytes)
	}
	var n uint32
	if name != "" {
		n++
	}
	if it.Actor != "" {
		n++
	}
	if it.Credential != "" {
		n++
	}
	if it.Audit != nil {
		n++
	}
	b = msgp.AppendMapHeader(b, n)
	if name != "" {
		b = msgp.AppendString(b, "n")
		b = msgp.AppendString(b, name)
	}
	if it.Actor != "" {
		b = msgp.AppendString(b, "a")
		b = msgp.AppendString(b, it.Actor)
	}
	if it.Credential != "" {
		b = msgp.AppendString(b, "c")
		b = msgp.AppendString(b, it.Credential)
	}
	if it.Audit != nil {
		return it.Audit.MarshalMsg(msgp.AppendString(b, "u"))
	}
	return b, nil
}

// decodeNamespaceAndActor decodes the output of appendNamespaceAndActor, skipping unknown fields.
func (it *Item) decodeNamespaceAndActor(b []byte, before *Item) ([]byte, error) {
	if msgp.NextType(b) != msgp.MapType {
		if before != nil {
			it.Namespace, it.Actor, it.Credential = before.Namespace, before.Actor, before.Credential
		}
		return b, nil
	}
	n, b, err := msgp.ReadMapHeaderBytes(b)
	if err != nil {
		return nil, err
	}
	for range n {
		var key []byte
		if key, b, err = msgp.ReadMapKeyZC(b); err != nil {
			return nil, err
		}
		switch string(key) {
		case "n":
			it.Namespace, b, err = readName(b)
			it.Namespace = it.encodedNamespace()
		case "a":
			it.Actor, b, err = readName(b)
		case "c":
			it.Credential, b, err = readName(b)
		case "u":
			it.Audit = new(model.AuditEntry)
			b, err = it.Audit.UnmarshalMsg(b)
		default:
			b, err = msgp.Skip(b)
		}
		if err != nil {
			return nil, err
		}
	}
	return b, nil
}

func readName(b []byte) (string, []byte, error) {
	name, b, err := msgp.ReadStringBytes(b)
	if err == nil && len(name) > MaxNameBytes {
		err = errMalformedEntry
	}
	return name, b, err
}
