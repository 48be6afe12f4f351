package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"

	minio "github.com/minio/minio-go/v7"
)

var errReplaced = errors.New("the object was replaced during the download; try again")

// A download reads one version of an object. If the connection breaks, it requests the remaining bytes.
type download struct {
	ctx     context.Context //nolint:containedctx // Read takes no context
	bucket  *bucket
	key     string
	retrier *retrier

	body   io.ReadCloser
	etag   string
	size   int64 // negative if unknown
	offset int64
	err    error // io.EOF, or the error that ended the download
}

func (b *bucket) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	d := &download{ctx: ctx, bucket: b, key: b.prefix + name, retrier: b.newRetrier("read", name, b.maxReadOutage)}
	if err := d.retrier.do(ctx, d.request); err != nil {
		return nil, err
	}
	return d, nil
}

// request opens the body at the current offset.
func (d *download) request() error {
	var opts minio.GetObjectOptions
	if d.offset > 0 {
		opts.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}

	body, info, header, err := d.bucket.client.GetObject(d.ctx, d.bucket.name, d.key, opts)
	switch {
	case err != nil:
		return err
	case d.offset == 0:
		d.etag = info.ETag
		d.size = info.Size
	case info.ETag != d.etag:
		err = errReplaced
	case header.Get("Content-Range") == "": // a proxy ignored the range
		_, err = io.CopyN(io.Discard, body, d.offset)
	}
	if err != nil {
		_ = body.Close()
		return err
	}

	d.body = body
	return nil
}

func (d *download) Read(p []byte) (n int, err error) {
	for n == 0 && len(p) > 0 && d.err == nil {
		n, err = d.body.Read(p)
		d.offset += int64(n)
		if n > 0 {
			d.retrier.noteProgress()
		}

		isComplete := d.offset == d.size || (d.size < 0 && errors.Is(err, io.EOF))
		if isComplete {
			d.err = io.EOF
		} else if err != nil {
			d.err = d.resume(err)
		}
	}
	return n, d.err
}

func (d *download) resume(cause error) error {
	_ = d.body.Close()
	// Wrapping an EOF would make the object look truncated.
	broken := fmt.Errorf("the download was interrupted after %d bytes (%s)", d.offset, cause.Error())
	if err := d.retrier.backOff(d.ctx, broken); err != nil {
		return err
	}
	return d.retrier.do(d.ctx, d.request)
}

func (d *download) Close() error { return d.body.Close() }
