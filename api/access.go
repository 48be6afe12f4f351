package api

import "github.com/orrery-io/orrery/api/job"

// IdentityRequest is the body of PUT /v1/identities/{name}.
type IdentityRequest struct {
	Description string            `json:"description,omitempty" doc:"What the identity is used for."`
	Roles       []job.RoleBinding `json:"roles,omitempty" doc:"The identity's roles. They replace all of its current roles." maxItems:"100"`
}

// IdentityList is the response to GET /v1/identities.
type IdentityList struct {
	Identities []*job.Identity `json:"identities" doc:"The identities, sorted by name."`
	NextCursor string          `json:"next_cursor,omitempty" doc:"The cursor for the next page. Omitted on the last page."`
}

// TokenRequest is the body of POST /v1/tokens.
type TokenRequest struct {
	Identity    string       `json:"identity" doc:"The name of the identity that the token authenticates."`
	Description string       `json:"description,omitempty" doc:"What the token is used for."`
	ExpiresIn   job.Duration `json:"expires_in,omitempty" doc:"How long the token is valid. By default, it does not expire."`
}

// CreatedToken is the response to POST /v1/tokens.
type CreatedToken struct {
	job.Token
	Secret string `json:"token" doc:"The token itself. The cluster stores only its hash, so you cannot read it again."`
}

// TokenList is the response to GET /v1/tokens.
type TokenList struct {
	Tokens     []*job.Token `json:"tokens" doc:"The unexpired tokens, sorted by ID."`
	NextCursor string       `json:"next_cursor,omitempty" doc:"The cursor for the next page. Omitted on the last page."`
}

// WhoAmI is the response to GET /v1/auth/whoami.
type WhoAmI struct {
	Identity string             `json:"identity" doc:"The client's identity. For a token from the token file, it is file: followed by the token's name. It is empty on a node without tokens."`
	Roles    []*job.RoleBinding `json:"roles" doc:"The identity's roles, including those of its groups."`
	Token    *job.Token         `json:"token,omitempty" doc:"The token that the client used. Omitted for a token from the token file."`
}

// PermissionCheck is the response to GET /v1/auth/can-i.
type PermissionCheck struct {
	Allowed bool   `json:"allowed" doc:"Whether the client has the permission."`
	Reason  string `json:"reason,omitempty" doc:"The missing permission. Omitted if the client has the permission."`
}
