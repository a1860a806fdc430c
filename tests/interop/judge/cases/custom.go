package cases

// CustomKind stands for all custom resources.
const CustomKind = "judge.example.com/v1/Custom"

func (c *Corpus) custom(selection Selection, count int) []*Suite { return nil }
