// Prints the exported names of the given Go files with their types, as lines of a baseline file.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"os"
	"strings"
)

func main() {
	// The first argument is `--`, without which `go run` would compile the files.
	for _, path := range os.Args[2:] {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			log.Fatal(err)
		}

		ast.FileExports(file)
		ast.Inspect(file, dropParameterNames)
		ast.Inspect(file, func(node ast.Node) bool { return describe(file.Name.Name+".", node) })
	}
}

// describe reports whether the node's children remain to be described.
func describe(prefix string, node ast.Node) bool {
	switch node := node.(type) {
	case *ast.FuncDecl:
		describeFunction(prefix, node)
	case *ast.TypeSpec:
		describeType(prefix+node.Name.Name, node.Type)
	case *ast.ValueSpec:
		for _, name := range node.Names {
			printFact(prefix+name.Name, node.Type)
		}
	default:
		return true
	}
	return false
}

func describeFunction(prefix string, function *ast.FuncDecl) {
	if function.Recv != nil {
		receiver := types.ExprString(function.Recv.List[0].Type)
		if !ast.IsExported(strings.TrimPrefix(receiver, "*")) {
			return
		}
		prefix += "(" + receiver + ")."
	}
	printFact(prefix+function.Name.Name, function.Type)
}

func describeType(name string, definition ast.Expr) {
	structure, isStruct := definition.(*ast.StructType)
	if !isStruct {
		printFact(name, definition)
		return
	}

	// Each field is a fact of its own, so that a struct can gain fields.
	fmt.Println(name, ":: is struct")
	for _, field := range structure.Fields.List {
		if len(field.Names) == 0 {
			fmt.Println(name, "embeds", types.ExprString(field.Type))
		}
		for _, fieldName := range field.Names {
			printFact(name+"."+fieldName.Name, field.Type)
		}
	}
}

func printFact(name string, definition ast.Expr) {
	if definition == nil {
		fmt.Println(name)
	} else {
		fmt.Println(name, ":: is", types.ExprString(definition))
	}
}

// dropParameterNames removes what no caller can depend on.
func dropParameterNames(node ast.Node) bool {
	if function, isFunction := node.(*ast.FuncType); isFunction {
		function.Params = unnamed(function.Params)
		function.Results = unnamed(function.Results)
	}
	return true
}

func unnamed(fields *ast.FieldList) *ast.FieldList {
	if fields == nil {
		return nil
	}

	result := &ast.FieldList{}
	for _, field := range fields.List {
		for range max(len(field.Names), 1) {
			result.List = append(result.List, &ast.Field{Type: field.Type})
		}
	}
	return result
}
