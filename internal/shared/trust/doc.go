// Package trust configures how clients authenticate the cluster and protect their tokens. It
// supports a private certificate authority and pinned keys, and explains TLS errors. It also keeps
// clients from following redirects, and from sending tokens to other machines over plain HTTP.
package trust
