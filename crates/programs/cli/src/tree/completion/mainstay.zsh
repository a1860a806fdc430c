#compdef mainstay
# zsh completion for mainstay
_mainstay() {
  local -a found
  local word about
  ${~words[1]} __complete "${(@Q)words[2,CURRENT-1]}" ":$PREFIX" 2> /dev/null | while IFS=$'\t' read -r word about; do
    found+=("${word//:/\\:}${about:+:$about}")
  done
  _describe mainstay found || _files
}
if [ "$funcstack[1]" = "_mainstay" ]; then _mainstay "$@"; else compdef _mainstay mainstay; fi
