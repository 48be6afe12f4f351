// Package objectstore stores named objects in a directory (dir.go) or an S3-compatible bucket (s3.go).
package objectstore
