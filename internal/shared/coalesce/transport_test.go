package coalesce

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"testing"
)

// fakeUpgradeTransport accepts a protocol upgrade and records the size of each write to the
// connection.
type fakeUpgradeTransport struct {
	io.ReadCloser

	writeSizes []int
	err        error
}

func (p *fakeUpgradeTransport) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusSwitchingProtocols, Body: p}, nil
}

func (p *fakeUpgradeTransport) Write(b []byte) (int, error) {
	p.writeSizes = append(p.writeSizes, len(b))
	return len(b), p.err
}

func TestBatch(t *testing.T) {
	const part = 4 << 10
	for _, tt := range []struct {
		name  string
		parts int
		err   error
		want  []int
	}{
		{"one write per frame", 16, nil, []int{16 * part, 1}},
		{"frame larger than the buffer", bufferSize/part + 1, nil, []int{bufferSize, part, 1}},
		{"flush fails", 2, io.ErrClosedPipe, []int{2 * part, 1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := &fakeUpgradeTransport{ReadCloser: http.NoBody, err: tt.err}
			tr := NewTransport(p)
			resp, err := tr.RoundTrip(nil)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			conn := resp.Body.(io.Writer)
			err = tr.BatchWrites(tt.parts*part, func() error {
				for range tt.parts {
					_, _ = conn.Write(make([]byte, part))
				}
				return nil
			})
			_, _ = conn.Write([]byte{0}) // writes after the batch are not buffered
			if !errors.Is(err, tt.err) || !slices.Equal(p.writeSizes, tt.want) {
				t.Errorf("got write sizes %v and error %v, want %v and %v", p.writeSizes, err, tt.want, tt.err)
			}
		})
	}
}
