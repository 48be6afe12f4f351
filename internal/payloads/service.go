package payloads

import (
	"strings"
)

// Service is the payload of every service.* handler.
type Service struct {
	Unit string `json:"unit"`
}

func (p *Service) validate(d *decoder) {
	if p.Unit == "" || strings.ContainsAny(p.Unit, "/*?[] \x00") {
		d.reject("/unit", `must specify a unit, such as "nginx"`)
	}
}
