package api

import "github.com/orrery-io/orrery/api/job"

// IdentityRequest is the body of PUT /v1/identities/{name}.
type IdentityRequest struct {
	// Description is what the identity is used for.
	Description string `json:"description,omitempty"`
	// Roles holds the identity's roles. They replace all of its current roles.
	Roles []job.RoleBinding `json:"roles,omitempty" maxItems:"100"`
}

// IdentityList is the response to GET /v1/identities.
type IdentityList struct {
	// Identities holds the identities, sorted by name.
	Identities []*job.Identity `json:"identities"`
	// NextCursor is the cursor for the next page. Omitted on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// TokenRequest is the body of POST /v1/tokens.
type TokenRequest struct {
	// Identity is the name of the identity that the token authenticates.
	Identity string `json:"identity"`
	// Description is what the token is used for.
	Description string `json:"description,omitempty"`
	// ExpiresIn is how long the token is valid. By default, it does not expire.
	ExpiresIn job.Duration `json:"expires_in,omitempty"`
}

// CreatedToken is the response to POST /v1/tokens.
type CreatedToken struct {
	job.Token
	// Secret is the token itself. The cluster stores only its hash, so you cannot read it again.
	Secret string `json:"token"`
}

// TokenList is the response to GET /v1/tokens.
type TokenList struct {
	// Tokens holds the unexpired tokens, sorted by ID.
	Tokens []*job.Token `json:"tokens"`
	// NextCursor is the cursor for the next page. Omitted on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// WhoAmI is the response to GET /v1/auth/whoami.
type WhoAmI struct {
	// Identity is the client's identity. For a token from the token file, it is file: followed by the token's
	// name. It is empty on a node without tokens.
	Identity string `json:"identity"`
	// Roles holds the identity's roles, including those of its groups.
	Roles []*job.RoleBinding `json:"roles"`
	// Token is the token that the client used. Omitted for a token from the token file.
	Token *job.Token `json:"token,omitempty"`
}

// PermissionCheck is the response to GET /v1/auth/can-i.
type PermissionCheck struct {
	// Allowed reports whether the client has the permission.
	Allowed bool `json:"allowed"`
	// Reason is the missing permission. Omitted if the client has the permission.
	Reason string `json:"reason,omitempty"`
}
