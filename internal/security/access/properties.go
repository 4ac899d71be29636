package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/base/java"
)

// A Remark is a warning about a line in a file that probably does not do what its author intended.
type Remark struct {
	File string
	Line int
	Text string
}

// NewFiles returns a PropertiesLoginModule. The users file maps each user to a password, and the
// groups file maps each group to a comma-separated list of users. As in ActiveMQ, spaces are part
// of a name, so "admins=ann, bob" does not include bob. The function open decrypts a value of the
// form ENC(…) and returns any other value unchanged.
func NewFiles(usersFile string, users []byte, groupsFile string, groups []byte, open func(string) (string, error)) (*Files, []Remark, error) {
	f := &Files{file: usersFile, passwords: map[string]secret{}}
	var remarks []Remark
	all, err := java.ReadProperties(users)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", usersFile, err)
	}
	for _, p := range all {
		password, err := open(p.Value)
		if err == nil {
			err = CheckHash(password)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s:%d: user %q: %w", usersFile, p.Line, p.Name, err)
		}
		if _, twice := f.passwords[p.Name]; twice {
			remarks = append(remarks, Remark{usersFile, p.Line, fmt.Sprintf("user %q is defined twice: the last line takes effect", p.Name)})
		}
		if password == "" {
			remarks = append(remarks, Remark{usersFile, p.Line, fmt.Sprintf("the password is empty, so anyone can log in as user %q", p.Name)})
		}
		if strings.TrimRight(p.Value, " \t\f") != p.Value {
			remarks = append(remarks, Remark{usersFile, p.Line, fmt.Sprintf("the trailing space is part of the password of user %q", p.Name)})
		}
		f.passwords[p.Name] = secretOf(password)
		f.decoy.matchCost(f.passwords[p.Name])
	}
	groupsOf, more, err := groupsIn(groupsFile, groups, f.has)
	if err != nil {
		return nil, nil, err
	}
	f.groupsOf = groupsOf
	return f, append(remarks, more...), nil
}

// groupsIn parses a file that maps groups to users, and returns the groups of each user.
func groupsIn(file string, data []byte, known func(user string) bool) (map[string][]string, []Remark, error) {
	all, err := java.ReadProperties(data)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", file, err)
	}
	var remarks []Remark
	last := map[string]java.Property{} // by group
	for _, p := range all {
		if before, twice := last[p.Name]; twice {
			remarks = append(remarks, Remark{file, before.Line, fmt.Sprintf("group %q is defined again on line %d, which overrides this line", p.Name, p.Line)})
		}
		last[p.Name] = p
	}
	groupsOf := map[string][]string{}
	for group, p := range last {
		for user := range strings.SplitSeq(p.Value, ",") {
			if meant := strings.TrimSpace(user); meant != user && known(meant) {
				remarks = append(remarks, Remark{file, p.Line, fmt.Sprintf("user %q is not in group %q: a space next to the user name counts as part of that name, as in ActiveMQ", meant, group)})
			}
			if user != "" && !slices.Contains(groupsOf[user], group) {
				groupsOf[user] = append(groupsOf[user], group)
			}
		}
	}
	for _, of := range groupsOf {
		slices.Sort(of)
	}
	slices.SortStableFunc(remarks, func(a, b Remark) int { return a.Line - b.Line })
	return groupsOf, remarks, nil
}

func (f *Files) has(user string) bool {
	_, known := f.passwords[user]
	return known
}
