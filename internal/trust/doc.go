// Package trust configures how clients authenticate the cluster and protect their tokens. It
// supports a private certificate authority and pinned keys, rejects redirects and tokens over plain
// HTTP to other machines, and explains TLS errors.
package trust
