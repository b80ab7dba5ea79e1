"""Bank statements in the format camt.053."""

ACCOUNT = "IE29AIBK93115212345678"


def amount(euros: int) -> str:
    return f'<Amt Ccy="EUR">{abs(euros)}.00</Amt><CdtDbtInd>{"DBIT" if euros < 0 else "CRDT"}</CdtDbtInd>'


def transfer(reference: str, euros: int, *lines: str) -> str:
    text = "".join(f"<Ustrd>{line}</Ustrd>" for line in lines)
    return (
        f"<Ntry>{amount(euros)}<Sts>BOOK</Sts><BookgDt><Dt>2026-10-06</Dt></BookgDt>"
        f"<AcctSvcrRef>{reference}</AcctSvcrRef><NtryDtls><TxDtls><RmtInf>{text}</RmtInf></TxDtls></NtryDtls></Ntry>"
    )


def statement(entries: list[str], encoding: str = "UTF-8", **balances: int) -> bytes:
    """Each balance is named by its code, such as OPBD."""
    head = "".join(
        f"<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry></Tp>{amount(euros)}</Bal>" for code, euros in balances.items()
    )
    return (
        f'<?xml version="1.0" encoding="{encoding}"?><Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.053.001.02">'
        f"<BkToCstmrStmt><Stmt><Id>1</Id><Acct><Id><IBAN>{ACCOUNT}</IBAN></Id></Acct>{head}{''.join(entries)}"
        "</Stmt></BkToCstmrStmt></Document>"
    ).encode(encoding)
