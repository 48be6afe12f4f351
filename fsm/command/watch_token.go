package command

import "github.com/orrery-io/orrery/internal/model"

//go:generate go run ../../internal/cmd/msgpgen watch_token.go

//msgp:limit arrays:100000 maps:100000 marshal:true

// CreateWatchToken stores a watch token for the item's actor and namespace.
type CreateWatchToken struct {
	Token model.WatchToken `msg:"t"`
}

// Kind implements Command.
func (*CreateWatchToken) Kind() Kind { return KindCreateWatchToken }

// RevokeWatchToken deletes a watch token. The actor must be its issuer or an operator of the namespace.
type RevokeWatchToken struct {
	ID string `msg:"i"`
}

// Kind implements Command.
func (*RevokeWatchToken) Kind() Kind { return KindRevokeWatchToken }

// PruneWatchTokens deletes watch tokens that the leader found to be expired.
type PruneWatchTokens struct {
	IDs []string `msg:"i"`
}

// Kind implements Command.
func (*PruneWatchTokens) Kind() Kind { return KindPruneWatchTokens }
