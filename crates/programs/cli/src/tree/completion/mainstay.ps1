# powershell completion for mainstay
Register-ArgumentCompleter -Native -CommandName 'mainstay' -ScriptBlock {
  param($wordToComplete, $commandAst, $cursorPosition)
  $words = @($commandAst.CommandElements | Where-Object { $_.Extent.EndOffset -lt $cursorPosition } | ForEach-Object { "$_" })
  $rest = @($words | Select-Object -Skip 1)
  & $words[0] __complete @rest ":$wordToComplete" 2> $null | ForEach-Object {
    $word = $_.Split("`t")[0]
    [System.Management.Automation.CompletionResult]::new($word, $word, 'ParameterValue', $_)
  }
}
