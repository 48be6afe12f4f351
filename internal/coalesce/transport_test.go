package coalesce

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"testing"
)

// fakeUpgradeTransport switches protocols, and records the sizes of the writes.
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
		{"a frame is one write", 16, nil, []int{16 * part, 1}},
		{"what is gathered is bounded", bufferSize/part + 1, nil, []int{bufferSize, part, 1}},
		{"the last write fails", 2, io.ErrClosedPipe, []int{2 * part, 1}},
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
			_, _ = conn.Write([]byte{0}) // afterwards nothing waits
			if !errors.Is(err, tt.err) || !slices.Equal(p.writeSizes, tt.want) {
				t.Errorf("writes of %v, %v; want %v, %v", p.writeSizes, err, tt.want, tt.err)
			}
		})
	}
}
