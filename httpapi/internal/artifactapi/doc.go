// Package artifactapi serves artifacts, which are files that the cluster stores by digest.
//
//   - artifacts.go: the routes, listing and deleting
//   - upload.go: writing a request body to the Raft log in paced chunks
//   - download.go: serving content and byte ranges
package artifactapi
