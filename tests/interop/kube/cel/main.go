// Evaluates expressions in kube-apiserver's own CEL environment, and gives its verdicts.
// Input and output are those of tests/api/kube/cel/conformance/main.c, with more kinds of questions.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/google/cel-go/cel"
	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
	"github.com/google/cel-go/common/types/traits"
	"github.com/google/cel-go/ext"
)

func tagged(value ref.Val) []any {
	var content any = fmt.Sprint(value.Value())
	switch v := value.(type) {
	case types.String:
		content = []byte(v)
	case types.Bytes:
		content = append([]byte{}, v...)
	case traits.Iterable:
		items := []any{}
		for each := v.Iterator(); each.HasNext() == types.True; {
			item := each.Next()
			if entries, ok := v.(traits.Mapper); ok {
				items = append(items, []any{tagged(item), tagged(entries.Get(item))})
			} else {
				items = append(items, tagged(item))
			}
		}
		content = items
	}
	return []any{value.Type().TypeName(), content}
}

func evaluate(env *cel.Env, source string) []any {
	tree, issues := env.Compile(source)
	if issues.Err() != nil {
		return []any{"!refused!", issues.String()}
	}
	program, err := env.Program(tree)
	if err != nil {
		return []any{"!error!", err.Error()}
	}
	value, _, err := program.Eval(cel.NoVars())
	if err != nil {
		return []any{"!error!", err.Error()}
	}
	return tagged(value)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	env, err := base.NewExpressionsEnv().Extend(ext.Bindings())
	check(err)
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var line json.RawMessage
		check(input.Decode(&line))
		var source string
		if json.Unmarshal(line, &source) == nil {
			check(json.NewEncoder(os.Stdout).Encode(evaluate(env, source)))
		} else {
			check(json.NewEncoder(os.Stdout).Encode(judge(line)))
		}
	}
}
