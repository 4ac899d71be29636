package webaccess

import (
	"slices"
	"strings"
)

// Constraints are the constraint mappings of one security handler, in the order of the file.
type Constraints []Constraint

// A Constraint defines which users may request a set of paths.
type Constraint struct {
	Paths   []PathSpec
	Method  string   // empty: all methods except those in Omitted
	Omitted []string //

	Authenticate bool     // false: no login is needed
	Roles        []string // "**" allows any user, "*" any role that a constraint names; an empty list forbids all users
	RequireTLS   bool
}

// A Requirement is the combined effect of the constraints on one request.
type Requirement struct {
	Open       bool // every handler has authenticate="false" for the request
	Forbidden  bool // no user may send the request
	RequireTLS bool

	roles [][]string // the user needs one role of each list
}

// Require returns the requirement for a method and a path.
func (p *Policy) Require(method, path string) Requirement {
	all := Requirement{Open: len(p.Constraints) > 0}
	all.add(p, method, path, true)
	if isAPI(path) {
		all.add(p, method, path, false)
	}
	return all
}

// add adds the constraints of every handler.
func (r *Requirement) add(p *Policy, method, path string, suffixes bool) {
	for _, set := range p.Constraints {
		applicable := set.applicable(method, path, suffixes)
		r.Open = r.Open && len(applicable) > 0
		var roles []string
		for _, c := range applicable {
			r.RequireTLS = r.RequireTLS || c.RequireTLS
			if c.Authenticate {
				r.Open = false
				r.Forbidden = r.Forbidden || len(c.Roles) == 0
				roles = append(roles, c.Roles...)
			}
		}
		if slices.Contains(roles, "*") {
			roles = set.declaredRoles(roles)
		}
		if len(roles) > 0 {
			r.roles = append(r.roles, roles)
		}
	}
}

// pageSuffixes are the patterns for the files of ActiveMQ's console.
var pageSuffixes = []PathSpec{"*.jsp", "*.action", "*.html", "*.css", "*.js", "*.png", "*.gif", "*.jpg", "*.ico"}

// Below returns the patterns of the constraints and address lists that cover only some paths below a directory.
// Only the most specific pattern of each group applies to a path.
func (p *Policy) Below(directory string) (groups [][]PathSpec) {
	add := func(all ...PathSpec) {
		hidesSuffixes := slices.ContainsFunc(all, func(s PathSpec) bool { return strings.HasSuffix(string(s), "/*") && s.Matches(directory+"/") })
		var group []PathSpec
		for _, s := range all {
			if rest, below := strings.CutPrefix(string(s), directory+"/"); below && rest != "" && rest != "*" {
				group = append(group, s)
			} else if s.IsSuffix() && !hidesSuffixes && !slices.Contains(pageSuffixes, s) {
				groups = append(groups, []PathSpec{s})
			}
		}
		if group != nil {
			groups = append(groups, group)
		}
	}
	for _, set := range p.Constraints {
		var all []PathSpec
		for _, c := range set {
			all = append(all, c.Paths...)
		}
		add(all...)
	}
	for _, l := range p.AddressLists {
		for _, rule := range slices.Concat(l.Include, l.Exclude) {
			add(rule.Path)
		}
	}
	return groups
}

// NeedsRole reports whether the request requires a role, and therefore a user of Jetty's login
// service.
func (r *Requirement) NeedsRole() bool { return len(r.roles) > 0 }

// MissingRoles returns nil if a user with the given roles meets the requirement. Otherwise it returns
// the roles of which the user needs one.
func (r *Requirement) MissingRoles(has []string) []string {
	for _, wanted := range r.roles {
		if !slices.ContainsFunc(wanted, func(role string) bool { return role == "**" || slices.Contains(has, role) }) {
			return wanted
		}
	}
	return nil
}

// applicable returns the constraints that apply to a request. As in Jetty, only the most specific
// pattern that matches the path counts. If that pattern has no constraint for the method, less
// specific patterns are not consulted. If two different lists of patterns contain that pattern, the
// later list replaces the earlier one.
func (set Constraints) applicable(method, path string, suffixes bool) []*Constraint {
	var paths []PathSpec
	best := 1
	for i := range set {
		for _, spec := range set[i].Paths {
			if rank := spec.rank(path); rank >= best && (suffixes || !spec.IsSuffix()) {
				paths, best = set[i].Paths, rank
			}
		}
	}
	var found []*Constraint
	for i := range set {
		if c := &set[i]; paths != nil && slices.Equal(c.Paths, paths) && c.covers(method) {
			found = append(found, c)
		}
	}
	return found
}

func (c *Constraint) covers(method string) bool {
	if c.Method != "" {
		return strings.EqualFold(c.Method, method)
	}
	return !slices.ContainsFunc(c.Omitted, func(m string) bool { return strings.EqualFold(m, method) })
}

// declaredRoles appends the roles that any constraint names.
func (set Constraints) declaredRoles(roles []string) []string {
	for i := range set {
		for _, role := range set[i].Roles {
			if role != "**" && !slices.Contains(roles, role) {
				roles = append(roles, role)
			}
		}
	}
	return roles
}
