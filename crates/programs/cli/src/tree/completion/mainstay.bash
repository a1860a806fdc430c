# bash completion for mainstay
_mainstay() {
  # COMP_WORDS is also split at colons and equals signs.
  local line=${COMP_LINE:0:COMP_POINT} words word
  local last=${line##* }
  read -ra words <<< "${line%"$last"}"
  COMPREPLY=()
  while IFS=$'\t' read -r word _; do
    COMPREPLY+=("${word#--*=}")
  done < <("${words[0]/#\~/$HOME}" __complete "${words[@]:1}" ":$last" 2> /dev/null)
}
complete -o default -F _mainstay mainstay
