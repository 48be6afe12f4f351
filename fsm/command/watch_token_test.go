package command

import "github.com/orrery-io/orrery/internal/model"

var _ = registerSamples(
	&CreateWatchToken{Token: model.WatchToken{Hash: []byte{0}, Job: 1, Output: true, ExpiresAt: 1}},
	&RevokeWatchToken{ID: "00"},
	&PruneWatchTokens{IDs: []string{"00"}},
)
