package web

import (
	"html/template"
	"reflect"
	"strings"
	"testing"
	"text/template/parse"

	"github.com/baton-db/baton/internal/api"
)

// pageViews has the type that each page's handler stores in pageContext.View, if any.
var pageViews = map[string]any{
	"actions.html": auditView{}, "cluster.html": &api.RequestState{}, "confirm.html": confirmationView{},
	"lost.html": []api.LostReport{}, "outage.html": api.OutageEstimate{}, "report.html": "",
	"settings.html": settingsView{}, "switch.html": historyEntryView{}, "fleet.html": fleetView{},
}

// The compiler does not check templates, and rendering a page checks only the branches that run.
func TestTemplates_UseExistingFieldsInAllBranches(t *testing.T) {
	all := parseTemplates(nil)[pageLocale{Language: "en"}]()
	checked := map[string]bool{"": true}
	for _, page := range all.Templates() {
		if !strings.HasSuffix(page.Name(), ".html") {
			continue
		}
		c := templateChecker{t: t, all: all, view: reflect.TypeOf(pageViews[page.Name()]), checked: checked}
		c.checkTemplate(page.Name(), reflect.TypeFor[*pageContext]())
	}
	for _, defined := range all.Templates() {
		if !checked[defined.Name()] {
			t.Errorf("no page uses the template %s", defined.Name())
		}
	}
}

// templateChecker checks the fields, methods and function arguments in a page against Go types.
type templateChecker struct {
	t       *testing.T
	all     *template.Template
	view    reflect.Type
	checked map[string]bool

	tree      *parse.Tree
	variables map[string]reflect.Type
}

func (c templateChecker) checkTemplate(name string, dot reflect.Type) {
	c.checked[name] = true
	c.tree, c.variables = c.all.Lookup(name).Tree, map[string]reflect.Type{"$": dot}
	c.checkList(c.tree.Root, dot)
}

func (c templateChecker) checkList(list *parse.ListNode, dot reflect.Type) {
	if list == nil {
		return
	}
	for _, node := range list.Nodes {
		switch n := node.(type) {
		case *parse.ActionNode:
			c.typeOf(n.Pipe, dot)
		case *parse.TemplateNode:
			c.checkTemplate(n.Name, c.typeOf(n.Pipe, dot))
		case *parse.IfNode:
			c.typeOf(n.Pipe, dot)
			c.checkList(n.List, dot)
			c.checkList(n.ElseList, dot)
		case *parse.WithNode:
			if inner := c.typeOf(n.Pipe, dot); inner != nil {
				c.checkList(n.List, inner)
			}
			c.checkList(n.ElseList, dot)
		case *parse.RangeNode:
			if inner := c.typeOf(n.Pipe, dot); inner != nil {
				c.checkList(n.List, inner.Elem())
			}
			c.checkList(n.ElseList, dot)
		}
	}
}

// typeOf checks an expression and returns its type, or nil after it has reported an error.
func (c templateChecker) typeOf(node parse.Node, dot reflect.Type) reflect.Type {
	switch n := node.(type) {
	case *parse.DotNode:
		return dot
	case *parse.StringNode:
		return reflect.TypeFor[string]()
	case *parse.FieldNode:
		return c.selectFields(n, dot, n.Ident)
	case *parse.VariableNode:
		return c.selectFields(n, c.variables[n.Ident[0]], n.Ident[1:])
	case *parse.ChainNode:
		return c.selectFields(n, c.typeOf(n.Node, dot), n.Field)
	case *parse.PipeNode:
		if len(n.Cmds) == 1 {
			result := c.typeOfCommand(n.Cmds[0], dot)
			for _, v := range n.Decl {
				c.variables[v.Ident[0]] = result
			}
			return result
		}
	}
	return c.fail(node, "this test does not support the expression")
}

func (c templateChecker) typeOfCommand(cmd *parse.CommandNode, dot reflect.Type) reflect.Type {
	var args []reflect.Type
	for _, arg := range cmd.Args[1:] {
		args = append(args, c.typeOf(arg, dot))
	}
	function, isFunction := cmd.Args[0].(*parse.IdentifierNode)
	if !isFunction {
		return c.typeOf(cmd.Args[0], dot)
	}
	switch function.Ident {
	case "printf":
		return reflect.TypeFor[string]()
	case "len":
		return reflect.TypeFor[int]()
	case "and", "or", "not", "eq", "ne":
		return reflect.TypeFor[bool]()
	}
	f := reflect.TypeOf(templateFuncs(pageLocale{}, nil)[function.Ident])
	if f == nil {
		return c.fail(cmd, "this test does not support the function")
	}
	for i, arg := range args {
		if arg != nil && (!f.IsVariadic() || i < f.NumIn()-1) && f.In(i).Kind() != reflect.Interface && indirect(arg) != indirect(f.In(i)) {
			c.fail(cmd, "got an argument of type "+arg.String()+", want "+f.In(i).String())
		}
	}
	return f.Out(0)
}

// selectFields returns the type of a chain of fields and methods, such as .Lease.Holder.
func (c templateChecker) selectFields(node parse.Node, of reflect.Type, names []string) reflect.Type {
	for _, name := range names {
		if of == nil {
			return c.fail(node, "the value has no type")
		}
		method, isMethod := of.MethodByName(name)
		switch of = indirect(of); {
		case isMethod:
			of = method.Type.Out(0)
		case of == reflect.TypeFor[pageContext]() && name == "View" && c.view != nil:
			of = c.view
		case of.Kind() != reflect.Struct:
			return c.fail(node, of.String()+" has no method "+name)
		default:
			field, ok := of.FieldByName(name)
			if !ok || !field.IsExported() {
				return c.fail(node, of.String()+" has no field or method "+name)
			}
			of = field.Type
		}
	}
	return of
}

func (c templateChecker) fail(node parse.Node, message string) reflect.Type {
	location, expression := c.tree.ErrorContext(node)
	c.t.Errorf("%s: %s: %s", location, expression, message)
	return nil
}

func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
