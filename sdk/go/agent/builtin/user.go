package builtin

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/supervise"
)

// processUser is whom a program runs as.
type processUser struct {
	supervise.User
	name, home string
}

// resolveUser finds out whom a program runs as; nil is the agent's own user. Who may be asked for is
// in allowed, the first of which is for programs that ask for nobody. Without any the agent's own
// rights decide: what root runs could become everybody anyway.
func resolveUser(name, group string, allowed []string) (*processUser, error) {
	if len(allowed) > 0 {
		if name == "" {
			name = allowed[0]
		}
		if !slices.Contains(allowed, name) {
			return nil, notAllowedError("programs run as %s on this agent, not as %s", strings.Join(allowed, " or "), name)
		}
	}
	if name == "" && group == "" {
		return nil, nil //nolint:nilnil // the agent's own
	}
	own, err := user.Current()
	if err != nil {
		return nil, fmt.Errorf("look up the agent's user: %w", err)
	}
	u := own
	if name != "" && name != own.Username {
		if u, err = user.Lookup(name); err != nil {
			return nil, notAllowedError("there is no user %s on this agent", name)
		}
	}
	if u.Uid == own.Uid && group == "" {
		return nil, nil //nolint:nilnil // the agent's own
	}
	if os.Geteuid() != 0 {
		return nil, notAllowedError("the agent runs as %s, and only one that runs as root can start programs as another user or group", own.Username)
	}
	return resolveGroups(u, group, len(allowed) > 0)
}

// resolveGroups looks up the groups of a user. One that is asked for must be among them when members is
// set.
func resolveGroups(u *user.User, group string, members bool) (*processUser, error) {
	ids, err := u.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("look up the groups of %s: %w", u.Username, err)
	}
	first := u.Gid
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			return nil, notAllowedError("there is no group %s on this agent", group)
		}
		if members && !slices.Contains(ids, g.Gid) {
			return nil, notAllowedError("%s is not in the group %s", u.Username, group)
		}
		first = g.Gid
	}
	all, err := parseIDs(append([]string{u.Uid, first}, ids...))
	if err != nil {
		return nil, errors.New("users have no numbers on this system")
	}
	return &processUser{User: supervise.User{UID: all[0], GID: all[1], Groups: all[2:]}, name: u.Username, home: u.HomeDir}, nil
}

func parseIDs(ids []string) ([]uint32, error) {
	all := make([]uint32, len(ids))
	for i, id := range ids {
		n, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return nil, err
		}
		all[i] = uint32(n)
	}
	return all, nil
}

// defaultDir is where its programs start unless told otherwise: not where the agent is, which may be
// closed to it.
func (id *processUser) defaultDir() string {
	if info, err := os.Stat(id.home); err == nil && info.IsDir() {
		return id.home
	}
	return "/"
}
