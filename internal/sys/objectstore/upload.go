package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"io"

	minio "github.com/minio/minio-go/v7"
)

const (
	// partBytes is the most that a broken connection repeats, unless an object would exceed maxParts.
	partBytes = 8 << 20
	maxParts  = 10_000 // S3's limit
	// uploadTagKey names the metadata that identifies the call of Put that wrote an object.
	uploadTagKey = "Upload"
)

// Put sends MD5 checksums, because not every server supports the chunked encoding of SHA-256 signatures.
func (b *bucket) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	if size > partBytes {
		return b.putMultipart(ctx, name, r, size)
	}
	opts := minio.PutObjectOptions{SendContentMd5: true, DisableContentSha256: true}
	_, err := b.client.Client.PutObject(ctx, b.name, b.prefix+name, r, size, opts)
	return b.explain("write", name, err)
}

// putMultipart keeps the uploaded parts during an outage. The client's own multipart upload would
// discard them after a second.
func (b *bucket) putMultipart(ctx context.Context, name string, r io.Reader, size int64) error {
	u := &upload{bucket: b, name: name, key: b.prefix + name, tag: rand.Text()}
	opts := minio.PutObjectOptions{UserMetadata: map[string]string{uploadTagKey: u.tag}}
	var err error
	u.id, err = b.client.NewMultipartUpload(ctx, b.name, u.key, opts)
	if err != nil {
		return b.explain("write", name, err)
	}

	err = u.send(ctx, r, size)
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), connectTimeout)
		defer cancel()
		_ = b.client.AbortMultipartUpload(ctx, b.name, u.key, u.id)
	}
	return err
}

// An upload is a multipart upload in progress.
type upload struct {
	bucket    *bucket
	name, key string
	id, tag   string
	parts     []minio.CompletePart
}

func (u *upload) send(ctx context.Context, r io.Reader, size int64) error {
	retrier := u.bucket.newRetrier("write", u.name, longOutage)
	buf := make([]byte, max(partBytes, size/maxParts+1))
	for left := size; left > 0; left -= int64(len(buf)) {
		part := buf[:min(left, int64(len(buf)))]
		if _, err := io.ReadFull(r, part); err != nil {
			return u.bucket.explain("write", u.name, err)
		}
		if err := retrier.do(ctx, func() error { return u.sendPart(ctx, part) }); err != nil {
			return err
		}
		retrier.noteProgress()
	}
	return retrier.do(ctx, func() error { return u.complete(ctx) })
}

func (u *upload) sendPart(ctx context.Context, content []byte) error {
	sum := md5.Sum(content)
	number := len(u.parts) + 1
	opts := minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum[:]), DisableContentSha256: true}
	part, err := u.bucket.client.PutObjectPart(ctx, u.bucket.name, u.key, u.id, number,
		bytes.NewReader(content), int64(len(content)), opts)
	if err != nil {
		return err
	}

	u.parts = append(u.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
	return nil
}

func (u *upload) complete(ctx context.Context) error {
	_, err := u.bucket.client.CompleteMultipartUpload(ctx, u.bucket.name, u.key, u.id, u.parts, minio.PutObjectOptions{})
	if minio.ToErrorResponse(err).Code != minio.NoSuchUpload {
		return err
	}

	// An attempt whose response was lost may have completed the upload.
	info, statErr := u.bucket.client.StatObject(ctx, u.bucket.name, u.key, minio.StatObjectOptions{})
	if info.UserMetadata[uploadTagKey] == u.tag {
		return statErr
	}
	if statErr != nil && !isPermanent(statErr) {
		return statErr // the caller retries
	}
	return err
}
