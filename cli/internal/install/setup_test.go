package install

import (
	"reflect"
	"testing"
)

// FuzzParseSetup checks that an accepted setup file survives a round trip and configures every node.
func FuzzParseSetup(f *testing.F) {
	encode := func(tb testing.TB, s *Setup) []byte {
		files, err := s.OperatorFiles()
		if err != nil {
			tb.Fatal(err)
		}
		return []byte(files[0].Text)
	}
	seed, err := NewSetup([]string{"10.0.0.1", "fd00::2", "node3.example.com"}, "https://example.com/ping")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(encode(f, seed))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := ParseSetup(data)
		if err != nil {
			return
		}
		if again, err := ParseSetup(encode(t, s)); err != nil || !reflect.DeepEqual(s, again) {
			t.Fatalf("got %+v, %v; want %+v", again, err, s)
		}
		for _, host := range s.Nodes {
			if _, err := s.NodeFiles(Target{}, host, false); err != nil {
				t.Fatal(err)
			}
		}
	})
}
