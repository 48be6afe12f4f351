package builtin

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/sys/supervise"
)

// processUser is the user that a program runs as.
type processUser struct {
	supervise.User
	name, home string
}

// resolveUser returns the user that a program runs as, or nil for the agent's own user. The user
// and the group are names or numeric IDs.
//
// If the list of allowed users is not empty, the requested user must be in the list. The first
// entry is the default.
//
// If the list is empty and the agent runs as root, any user is permitted. A restriction would be
// pointless, because the program could run as root and switch users itself.
func resolveUser(name, group string, allowed []string) (*processUser, error) {
	if len(allowed) > 0 {
		if name == "" {
			name = allowed[0]
		}
		if !slices.Contains(allowed, name) {
			return nil, notAllowedError("this agent runs programs only as %s, not as %s", strings.Join(allowed, " or "), name)
		}
	}
	if name == "" && group == "" {
		return nil, nil // nil means the agent's user
	}

	own, err := user.Current()
	if err != nil {
		return nil, fmt.Errorf("look up the agent's user: %w", err)
	}
	account := own
	if name != "" && name != own.Username {
		account, err = user.Lookup(name)
		if err != nil {
			account, err = user.LookupId(name)
		}
		if err != nil {
			return nil, notAllowedError("user %s does not exist on this agent", name)
		}
	}

	if account.Uid == own.Uid && group == "" {
		return nil, nil // nil means the agent's user
	}
	if os.Geteuid() != 0 {
		return nil, notAllowedError("the agent runs as %s, but must run as root to start programs as another user or group", own.Username)
	}
	requireMembership := len(allowed) > 0
	return newProcessUser(account, group, requireMembership)
}

// forbidsRoot reports whether a list of allowed users excludes root. An empty list allows any user.
func forbidsRoot(allowed []string) bool {
	return len(allowed) > 0 && !slices.Contains(allowed, "root") && !slices.Contains(allowed, "0")
}

// loginAccount returns the user that determines a program's HOME, USER, LOGNAME and default working
// directory, or nil if the program inherits them. A payload that names a user gets the same values
// whether or not the agent has to switch to that user.
func loginAccount(requested string, runAs *processUser) (*processUser, error) {
	if runAs != nil || requested == "" {
		return runAs, nil
	}
	own, err := user.Current()
	if err != nil {
		return nil, fmt.Errorf("look up the agent's user: %w", err)
	}
	return &processUser{name: own.Username, home: own.HomeDir}, nil
}

// newProcessUser returns a processUser with the user and group IDs of account. A group that is not empty
// replaces the account's primary group. If requireMembership is set, the account must belong to that group.
func newProcessUser(account *user.User, group string, requireMembership bool) (*processUser, error) {
	groupIDs, err := account.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("look up the groups of %s: %w", account.Username, err)
	}

	primaryGID := account.Gid
	if group != "" {
		requested, err := user.LookupGroup(group)
		if err != nil {
			requested, err = user.LookupGroupId(group)
		}
		if err != nil {
			return nil, notAllowedError("group %s does not exist on this agent", group)
		}
		if requireMembership && !slices.Contains(groupIDs, requested.Gid) {
			return nil, notAllowedError("user %s is not a member of group %s", account.Username, group)
		}
		primaryGID = requested.Gid
	}

	ids, err := parseIDs(append([]string{account.Uid, primaryGID}, groupIDs...))
	if err != nil {
		return nil, errors.New("this system does not have numeric user and group IDs")
	}
	return &processUser{
		User: supervise.User{UID: ids[0], GID: ids[1], Groups: ids[2:]},
		name: account.Username,
		home: account.HomeDir,
	}, nil
}

func parseIDs(ids []string) ([]uint32, error) {
	parsed := make([]uint32, len(ids))
	for i, id := range ids {
		n, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return nil, err
		}
		parsed[i] = uint32(n)
	}
	return parsed, nil
}

// defaultDir returns the default working directory for a program that runs as this user. The
// default is the user's home directory, or "/" if the home directory does not exist. The agent's
// own working directory would be a poor default, because the user may not have access to it.
func (u *processUser) defaultDir() string {
	if info, err := os.Stat(u.home); err == nil && info.IsDir() {
		return u.home
	}
	return "/"
}
