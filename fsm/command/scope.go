package command

import (
	"cmp"
	"fmt"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/internal/model"
)

//go:generate go run ../../internal/cmd/msgpgen scope.go

// Scope is the encoding of the fields of an Item with the same names.
type Scope struct {
	Namespace  string            `msg:"n,omitempty"`
	Actor      string            `msg:"a,omitempty"`
	Credential string            `msg:"c,omitempty"`
	Audit      *model.AuditEntry `msg:"u,omitempty"`
}

// MaxNameBytes is the maximum length of a namespace or actor name. It must be at least
// access.MaxNameBytes.
const MaxNameBytes = 200

func (s *Scope) checkNames() error {
	if max(len(s.Namespace), len(s.Actor), len(s.Credential)) > MaxNameBytes {
		return fmt.Errorf("namespace or actor name is longer than %d bytes", MaxNameBytes)
	}
	return nil
}

// inheritedScope returns the scope of the next item, unless that item has its own. The receiver is
// nil before the first item.
func (it *Item) inheritedScope() (s Scope) {
	if it != nil {
		s = Scope{Namespace: it.Namespace, Actor: it.Actor, Credential: it.Credential}
	}
	s.Namespace = model.StoredNamespace(s.Namespace)
	return s
}

func (it *Item) scope() Scope {
	s := it.inheritedScope()
	s.Audit = it.Audit
	return s
}

// appendScope appends the item's scope, unless the item inherits it from the previous item.
func (it *Item) appendScope(b []byte, previous *Item) ([]byte, error) {
	s := it.scope()
	if err := s.checkNames(); err != nil {
		return b, err
	}
	if s == previous.inheritedScope() {
		return b, nil
	}
	return s.MarshalMsg(b)
}

func (it *Item) decodeScope(b []byte, previous *Item) (_ []byte, err error) {
	var s Scope
	if msgp.NextType(b) == msgp.MapType {
		b, err = s.UnmarshalMsg(b)
	} else {
		s = previous.inheritedScope()
	}

	it.Namespace = s.Namespace
	it.Actor = s.Actor
	it.Credential = s.Credential
	it.Audit = s.Audit
	return b, cmp.Or(err, s.checkNames())
}
