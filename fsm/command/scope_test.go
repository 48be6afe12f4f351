package command

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/tinylib/msgp/msgp"
)

// scopedEntry returns an entry whose items have varying namespaces and actors.
func scopedEntry() *Entry {
	e := &Entry{LeaderTime: 1, WriterVersion: "v"}
	for _, x := range []Item{
		{}, {}, {Actor: "ci"}, {Actor: "ci", Credential: "t"}, {Actor: "ci", Credential: "t"}, {Actor: "ci"}, {Actor: "ci"}, {Namespace: "n", Actor: "ci"}, {Namespace: "n"}, {Namespace: "n", Request: NewIdempotentRequest("r")}, {Actor: "ops"}, {}, {},
	} {
		x.Command = &VerifyState{}
		e.Items = append(e.Items, x)
	}
	return e
}

func TestNamespaceAndActorEncoding(t *testing.T) {
	t.Run("round trip", func(t *testing.T) {
		e := scopedEntry()
		got, err := Decode(mustEncodeEntry(t, e))
		if err != nil || !reflect.DeepEqual(got, e) {
			t.Errorf("got %+v, %v", got, err)
		}
	})
	t.Run("omitted when empty or equal to the previous item", func(t *testing.T) {
		verify := Item{Command: &VerifyState{}}
		plain := len(mustEncodeEntry(t, &Entry{Items: []Item{verify, verify, verify}}))
		verify.Namespace = job.DefaultNamespace
		if n := len(mustEncodeEntry(t, &Entry{Items: []Item{verify, verify, verify}})); n != plain {
			t.Errorf("the default namespace adds %d bytes, want 0", n-plain)
		}
		verify.Actor = "ci"
		if n := len(mustEncodeEntry(t, &Entry{Items: []Item{verify, verify, verify}})); n != plain+6 {
			t.Errorf("an actor shared by three items adds %d bytes, want 6", n-plain)
		}
	})
	t.Run("the default namespace decodes as empty", func(t *testing.T) {
		got, err := Decode(mustEncodeEntry(t, &Entry{Items: []Item{{Namespace: job.DefaultNamespace, Command: &VerifyState{}}, {Command: &VerifyState{}}}}))
		if err != nil || got.Items[0].Namespace != "" {
			t.Errorf("got %+v, %v", got, err)
		}
	})
	t.Run("MaxEncodedSize is an upper bound", func(t *testing.T) {
		long := strings.Repeat("x", MaxNameBytes)
		before := Item{Namespace: "n", Actor: "a"}
		for _, it := range []Item{{}, {Namespace: long}, {Actor: long}, {Namespace: long, Actor: long}} {
			it.Command = &VerifyState{}
			if b, err := it.append(nil, &before); err != nil || len(b) > it.MaxEncodedSize() {
				t.Errorf("encoded %d bytes, want at most %d (error: %v)", len(b), it.MaxEncodedSize(), err)
			}
		}
	})
	t.Run("a name that is too long is neither encoded nor decoded", func(t *testing.T) {
		long := strings.Repeat("x", MaxNameBytes)
		for _, it := range []Item{{Namespace: long}, {Actor: long}} {
			it.Command = &VerifyState{}
			b := mustEncodeEntry(t, &Entry{Items: []Item{it}})
			at := bytes.Index(b, []byte(long))
			b[at-1]++
			if _, err := Decode(append(bytes.Clone(b[:at]), append([]byte("x"), b[at:]...)...)); err == nil {
				t.Error("Decode succeeded, want an error")
			}
			it.Namespace, it.Actor = it.Namespace+it.Namespace, it.Actor+it.Actor
			if _, err := (&Entry{Items: []Item{it}}).Append(nil); err == nil {
				t.Error("Append succeeded, want an error")
			}
		}
	})
	t.Run("unknown fields are skipped", func(t *testing.T) {
		b := mustEncodeEntry(t, &Entry{Items: []Item{{Actor: "ci", Command: &VerifyState{}}}})
		i := bytes.Index(b, []byte{0x81, 0xa1, 'a'})
		b[i] = 0x82
		field := msgp.AppendString(msgp.AppendString(nil, "zz"), "new")
		b = append(bytes.Clone(b[:i+1]), append(field, b[i+1:]...)...)
		got, err := Decode(b)
		if err != nil || got.Items[0].Actor != "ci" {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}
