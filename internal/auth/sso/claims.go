package sso

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"golang.org/x/oauth2"
)

const emailClaim = "email"

// User is a person whom the provider has authenticated.
type User struct {
	// Identity is access.OIDCPrefix followed by the username claim.
	Identity string
	// Groups is sorted. It omits IgnoredGroups, whose names are too long or unprintable.
	Groups, IgnoredGroups []string
}

// claimSets holds the claims of the ID token, followed by those of the UserInfo endpoint if they were
// needed.
type claimSets []map[string]any

// readClaims asks the UserInfo endpoint if the ID token lacks a claim, because some providers put
// only the subject in the ID token.
func (p *Provider) readClaims(
	ctx context.Context, provider *oidc.Provider, idToken *oidc.IDToken, tokens *oauth2.Token,
) (claimSets, error) {
	var fromToken, fromUserInfo map[string]any
	if err := idToken.Claims(&fromToken); err != nil {
		return nil, err
	}
	hasAllClaims := isComplete(fromToken, p.cfg.UsernameClaim) && isComplete(fromToken, p.cfg.GroupsClaim)
	if hasAllClaims || provider.UserInfoEndpoint() == "" {
		return claimSets{fromToken}, nil
	}

	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(tokens))
	if err != nil {
		return nil, err
	}
	if info.Subject != idToken.Subject {
		return nil, errors.New("the UserInfo response and the ID token have different subjects")
	}
	if err := info.Claims(&fromUserInfo); err != nil {
		return nil, err
	}
	return claimSets{fromToken, fromUserInfo}, nil
}

// isComplete reports whether claims has the named claim. An email address is complete only together
// with its verification status.
func isComplete(claims map[string]any, name string) bool {
	return claims[name] != nil && (name != emailClaim || claims["email_verified"] != nil)
}

// value returns a claim, or nil if it is missing. It rejects an unverified email address, because
// many providers let users enter any address.
func (sets claimSets) value(name string) (any, error) {
	i := slices.IndexFunc(sets, func(claims map[string]any) bool { return isComplete(claims, name) })
	// Providers report email_verified as either a boolean or a string.
	isVerified := i >= 0 && (sets[i]["email_verified"] == true || sets[i]["email_verified"] == "true")
	if name == emailClaim && !isVerified {
		return nil, Rejected("the identity provider did not report a verified email address for you").
			WithHint("verify your address at the provider, or ask an administrator to choose another claim with --oidc-username-claim")
	}
	if i < 0 {
		return nil, nil // nil is the value of a missing claim
	}
	return sets[i][name], nil
}

// user returns the user whom the claims describe. It rejects a username that cannot be an identity's name.
func (sets claimSets) user(usernameClaim, groupsClaim string) (User, error) {
	value, err := sets.value(usernameClaim)
	if err != nil {
		return User{}, err
	}

	name, _ := value.(string)
	user := User{Identity: access.OIDCPrefix + name}
	isSpaceOrUnprintable := func(c rune) bool { return c <= ' ' || c > '~' }
	switch {
	case name == "":
		return User{}, Rejected("the identity provider did not report the claim %q as a string", usernameClaim).
			WithHint("ask an administrator to check --oidc-username-claim and --oidc-scopes")
	case len(user.Identity) > access.MaxNameBytes || strings.ContainsFunc(name, isSpaceOrUnprintable):
		return User{}, Rejected("the username %q is too long, or contains spaces or characters other than printable ASCII",
			textutil.Excerpt(name)).
			WithHint("ask an administrator to choose another claim with --oidc-username-claim")
	}

	value, err = sets.value(groupsClaim)
	if err != nil {
		return User{}, err
	}
	// An empty list would remove the user's roles. See OpenID Connect Core 1.0, section 5.6.2.
	if elsewhere, _ := sets[0]["_claim_names"].(map[string]any); value == nil && elsewhere[groupsClaim] != nil {
		return User{}, Rejected("the identity provider did not list your groups, probably because you have too many").
			WithHint("ask an administrator to send only the groups that are assigned to the application")
	}
	user.Groups, user.IgnoredGroups, err = parseGroups(groupsClaim, value)
	return user, err
}

// parseGroups returns the group names in a claim, which is a list or a single name. The valid names are sorted and distinct.
// It rejects a claim that has values but no names, such as an object, because an empty result would remove the user's roles.
func parseGroups(claimName string, claim any) (groups, invalid []string, err error) {
	items, isList := claim.([]any)
	if !isList {
		items = []any{claim}
	}
	for _, item := range items {
		if group, _ := item.(string); access.ValidateName(access.GroupPrefix+group) == "" {
			groups = append(groups, group)
		} else if group != "" {
			invalid = append(invalid, textutil.Excerpt(group))
		}
	}

	hasValues := slices.ContainsFunc(items, func(item any) bool { return item != nil && item != "" })
	if hasValues && len(groups)+len(invalid) == 0 {
		return nil, nil, Rejected("the identity provider did not report the claim %q as a string or a list of strings", claimName).
			WithHint("ask an administrator to send the names of your groups in that claim, or to choose another with --oidc-groups-claim")
	}

	slices.Sort(groups)
	return slices.Compact(groups), invalid, nil
}
