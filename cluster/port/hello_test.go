package port

import (
	"bytes"
	"testing"
)

func TestHello(t *testing.T) {
	want := hello{NodeID: "n1", ClusterID: "c1", Version: "v1.2.3", RejectReason: rejectStopping}
	var buf bytes.Buffer
	if err := writeHello(&buf, want); err != nil {
		t.Fatal(err)
	}
	buf.WriteString("rest")
	if got, err := readHello(&buf, "n1"); err != nil || got != want {
		t.Errorf("readHello = %+v, %v; want the hello that was written", got, err)
	}
	if buf.String() != "rest" {
		t.Errorf("input left after the hello = %q, want \"rest\"", buf.String())
	}
	if _, err := readHello(bytes.NewReader(lengthPrefixed(`{"node":"n1","later":{"versions":["may","add"]}}`)), "n1"); err != nil {
		t.Errorf("readHello with an unknown field: %v", err)
	}
}

func FuzzHello(f *testing.F) {
	f.Add(lengthPrefixed(`{"node":"n1","cluster":"c1","version":"v1"}`))
	f.Add(lengthPrefixed(`{"node":"n1","refused":"busy"}`))
	f.Add([]byte{0xff, 0xff, '{'})
	f.Add(lengthPrefixed("[]"))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := bytes.NewReader(data)
		h, err := readHello(r, "n1")
		if read := len(data) - r.Len(); read > 2+maxHelloBytes {
			t.Fatalf("read %d bytes, more than the largest hello", read)
		}
		if err != nil {
			return
		}
		if h.NodeID != "n1" {
			t.Fatalf("accepted %+v", h)
		}
	})
}
