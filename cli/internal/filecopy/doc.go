// Package filecopy implements `orrery cp`. It copies files to and from an agent by calling the
// agent's file handlers. Transfers are resumable and verified with SHA-256.
//
// copier.go has the entry point and retries; upload.go and download.go have the two directions.
package filecopy
