package textfile

import (
	"strings"
	"testing"
	"testing/iotest"
)

func TestReadAll(t *testing.T) {
	for _, tt := range []struct{ name, input, want string }{
		{"clean", "Mü\r\n", "Mü\r\n"},
		{"empty", "", ""},
		{"UTF-8 mark", "\xef\xbb\xbfMü", "Mü"},
		{"UTF-16LE", "\xff\xfeM\x00\xfc\x00", "Mü"},
		{"UTF-16BE", "\xfe\xff\x00M\x00\xfc", "Mü"},
		{"Latin-1", "M\xfcller", "f: the text is not valid UTF-8; save it with the UTF-8 encoding"},
		{"Latin-1 at the end", "M\xc3", "f: the text is not valid UTF-8; save it with the UTF-8 encoding"},
		{"at the limit", "\xef\xbb\xbf12345678", "12345678"},
		{"past the limit", "123456789", "f is too large: more than 8 bytes; check that it is the right file"},
	} {
		text, err := ReadAll(iotest.OneByteReader(strings.NewReader(tt.input)), "f", 8)
		if err != nil {
			text = []byte(err.Error())
		}
		if string(text) != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, text, tt.want)
		}
	}
}

func TestDecode(t *testing.T) {
	for input, want := range map[string]string{
		"":                      "",
		"1":                     "1",
		"\xef\xbb\xbf":          "",
		"\xef\xbb\xbfM\xfc":     "M\xfc",
		"\xff\xfeM\x00\xfc\x00": "Mü",
		"\xfe\xff\x00M\x00\xfc": "Mü",
		"\xfc":                  "\xfc",
		"\xff\xd8\xff\xe0":      "\xff\xd8\xff\xe0",
	} {
		if got := Decode([]byte(input)); string(got) != want {
			t.Errorf("Decode(%q) = %q, want %q", input, got, want)
		}
	}
}
