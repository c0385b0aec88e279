#compdef clusterctl
# Completion of clusterctl for zsh. The program prints the candidates; status 3 stands for files.
_clusterctl() {
	local lines line entry
	local -a whole partial
	lines=$(${${(Q)words[1]}/#\~\//$HOME/} __complete zsh "${words[1,CURRENT-1]} $QIPREFIX$PREFIX" 2> /dev/null)
	if (($? == 3)); then
		compset -P 1 '--*='
		_files
		return
	fi
	for line in ${(f)lines}; do
		entry=${${${line//\\/\\\\}//:/\\:}/$'\t'/:}
		if [[ $line == *[=/@:] ]]; then partial+=($entry); else whole+=($entry); fi
	done
	_describe clusterctl whole -- partial -S ''
}
if [[ $funcstack[1] == _clusterctl ]]; then _clusterctl; else compdef _clusterctl clusterctl; fi
