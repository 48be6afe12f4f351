// Package s3test runs SeaweedFS, a real S3-compatible server, for long tests.
package s3test
