# Completion of clusterctl for bash. The program prints what to append, already quoted; status 3 stands for files.
_clusterctl() {
	local lines rest
	COMPREPLY=()
	lines=$("${1/#\~\//$HOME/}" __complete bash "${COMP_LINE:0:COMP_POINT}" 2> /dev/null; echo $?)
	[[ $lines != 3 ]] || compopt -o default
	while IFS= read -r rest; do
		COMPREPLY+=("$2$rest")
	done <<< "$lines"
	unset 'COMPREPLY[-1]' # the status
	[[ ${COMPREPLY[0]-} != *[=/@:] ]] || compopt -o nospace
}
complete -F _clusterctl clusterctl
