package command

import "github.com/orrery-io/orrery/internal/model"

var _ = registerSamples(
	&SetChannel{Name: "ops", Spec: model.ChannelSpec{
		Type: "email", URL: "u", URLSecret: "U", SigningSecret: "S", SMTP: "h:25", TLS: "none", Username: "n", PasswordSecret: "P", From: "f", To: []string{"t"},
	}},
	&DeleteChannel{Name: "ops"},
)
