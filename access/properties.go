package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/properties"
)

// A Remark tells of something in a file that does not mean what its author probably
// thinks.
type Remark struct {
	File string
	Line int
	Text string
}

// NewFiles makes a module of users.properties, which has the passwords by user, and
// groups.properties, which has the users by group, with commas between. As in ActiveMQ a
// blank belongs to the name beside it: "admins=ann, bob" is without bob. open decrypts a password
// like ENC(…), and returns any other as it is.
func NewFiles(usersFile string, users []byte, groupsFile string, groups []byte, open func(string) (string, error)) (*Files, []Remark, error) {
	f := &Files{file: usersFile, passwords: map[string]secret{}}
	var remarks []Remark
	for _, p := range properties.Parse(users) {
		password, err := open(p.Value)
		if err == nil {
			err = CheckHash(password)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("%s:%d: user %q: %w", usersFile, p.Line, p.Name, err)
		}
		if _, twice := f.passwords[p.Name]; twice {
			remarks = append(remarks, Remark{usersFile, p.Line, fmt.Sprintf("user %q stands there twice: the last line holds", p.Name)})
		}
		if strings.TrimRight(p.Value, " \t\f") != p.Value {
			remarks = append(remarks, Remark{usersFile, p.Line, fmt.Sprintf("the blank at the end belongs to the password of user %q", p.Name)})
		}
		f.passwords[p.Name] = secretOf(password)
		f.decoy.matchCost(f.passwords[p.Name])
	}
	groupsOf, more := groupsIn(groupsFile, groups, f.has)
	f.groupsOf = groupsOf
	return f, append(remarks, more...), nil
}

// groupsIn reads which groups a user is in from a file that has the users by group.
func groupsIn(file string, data []byte, known func(user string) bool) (map[string][]string, []Remark) {
	var remarks []Remark
	last := map[string]properties.Property{} // by group
	for _, p := range properties.Parse(data) {
		if before, twice := last[p.Name]; twice {
			remarks = append(remarks, Remark{file, before.Line, fmt.Sprintf("group %q stands there again on line %d, which holds alone", p.Name, p.Line)})
		}
		last[p.Name] = p
	}
	groupsOf := map[string][]string{}
	for group, p := range last {
		for user := range strings.SplitSeq(p.Value, ",") {
			if meant := strings.TrimSpace(user); meant != user && known(meant) {
				remarks = append(remarks, Remark{file, p.Line, fmt.Sprintf("user %q is not in group %q: the blank beside the name belongs to it, as in ActiveMQ", meant, group)})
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
	return groupsOf, remarks
}

func (f *Files) has(user string) bool {
	_, known := f.passwords[user]
	return known
}
