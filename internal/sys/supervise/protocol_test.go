//go:build unix

package supervise

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

func FuzzCutFrame(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte{0, 0, 0, 0})
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 's'})
	f.Add(appendFrame(appendFrame(nil, cmdKill, nil), cmdDeadline, []byte("12")))
	f.Fuzz(func(t *testing.T, in []byte) {
		got, rest, ok, err := cutFrame(in)
		if err != nil || !ok {
			if err == nil && !bytes.Equal(rest, in) {
				t.Error("cutFrame consumed an incomplete frame")
			}
			return
		}
		if again := append(appendFrame(nil, got.messageType, got.body), rest...); !bytes.Equal(again, in) {
			t.Errorf("the round trip turned %x into %x", in, again)
		}
	})
}

func TestCutFrame(t *testing.T) {
	whole := appendFrame(nil, cmdDeadline, []byte("12"))
	for n := range whole {
		if _, rest, ok, err := cutFrame(whole[:n]); ok || err != nil || len(rest) != n {
			t.Errorf("first %d bytes: got ok=%t, %v and %d bytes left; want an incomplete frame", n, ok, err, len(rest))
		}
	}
	f, rest, ok, err := cutFrame(append(whole, 'x'))
	if !ok || err != nil || f.messageType != cmdDeadline || string(f.body) != "12" || string(rest) != "x" {
		t.Errorf("got %c %q, rest %q, ok=%t, %v; want the deadline frame and rest \"x\"", f.messageType, f.body, rest, ok, err)
	}
	for _, bad := range [][]byte{{0, 0, 0, 0}, {0, 0x80, 0, 1}} {
		if _, _, _, err := cutFrame(bad); !errors.Is(err, errMalformedFrame) {
			t.Errorf("%x: got %v, want errMalformedFrame", bad, err)
		}
	}
}

func TestStartRequestKeepsRawBytesAndZeroValues(t *testing.T) {
	want := startRequest{Argv: []string{"a", "", "\xff"}, User: &User{}, Limits: map[string]uint64{"fsize": 0}, Deadline: noDeadline}
	if got, err := decodeBody[startRequest](encodeBody(want)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
