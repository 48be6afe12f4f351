package payloads

import (
	"net/url"
)

// Update is the payload of agent.update.
type Update struct {
	URL            string `json:"url"`
	Signature      []byte `json:"signature"`
	AllowDowngrade bool   `json:"allow_downgrade"`
}

func (p *Update) validate(d *decoder) {
	if p.URL == "" {
		d.reject("/url", "must specify the URL of the new version, such as https://example.org/orrery")
	}
	parsed, _ := url.Parse(p.URL) // validateAt rejects nil
	source := URL{Parsed: parsed}
	source.validateAt(d, "/url")
}
