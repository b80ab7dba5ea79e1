"""Checks each NAME.xml (UBL) and NAME.pdf (Factur-X) in a folder with the official schemas and Schematron rules.

Prints the amounts of each document as JSON. The rules come with the package factur-x, and saxonche runs them.
"""

import json
import re
import sys
from importlib import import_module
from pathlib import Path
from typing import Any

# These packages have no type information.
etree, facturx, saxonche = (import_module(name) for name in ("lxml.etree", "facturx", "saxonche"))

RULES = Path(facturx.__path__[0]) / "xsd_and_schematron"
SCHEMAS = {
    "Invoice": "ubl-2.1/maindoc/UBL-Invoice-2.1.xsd",
    "CreditNote": "ubl-2.1/maindoc/UBL-CreditNote-2.1.xsd",
    "CrossIndustryInvoice": "facturx-en16931/Factur-X_EN16931.xsd",
}

# The paths of the same business terms in UBL and in CII.
TERMS = {
    "number": ("/ID", "ExchangedDocument/ID"),
    "type": ("InvoiceTypeCode CreditNoteTypeCode", "ExchangedDocument/TypeCode"),
    "corrects": ("InvoiceDocumentReference/ID", "InvoiceReferencedDocument/IssuerAssignedID"),
    "seller": ("AccountingSupplierParty/Party/PartyLegalEntity/RegistrationName", "SellerTradeParty/Name"),
    "iban": ("PayeeFinancialAccount/ID", "IBANID"),
    "products": ("Item/Name", "SpecifiedTradeProduct/Name"),
    "prices": ("PriceAmount", "ChargeAmount"),
    "categories": ("TaxCategory/ID", "ApplicableHeaderTradeSettlement/ApplicableTradeTax/CategoryCode"),
    "bases": ("TaxableAmount", "BasisAmount"),
    "tax": ("TaxTotal/TaxAmount", "TaxTotalAmount"),
    "payable": ("PayableAmount", "DuePayableAmount"),
}


class Validator:
    def __init__(self) -> None:
        self.saxon = saxonche.PySaxonProcessor(license=False)
        compiler = self.saxon.new_xslt30_processor()
        self.ubl = compiler.compile_stylesheet(stylesheet_file=str(RULES / "ubl-2.1/EN16931-UBL-validation.xslt"))
        self.cii = compiler.compile_stylesheet(stylesheet_file=str(RULES / "facturx-en16931/FACTUR-X_EN16931.xslt"))
        self.schemas = {root: etree.XMLSchema(file=str(RULES / path)) for root, path in SCHEMAS.items()}

    def faults(self, xml: bytes) -> list[str]:
        """All errors and warnings."""
        document = etree.fromstring(xml)
        root = etree.QName(document).localname
        if not self.schemas[root].validate(document):
            return [str(error) for error in self.schemas[root].error_log]
        rules = self.cii if root == "CrossIndustryInvoice" else self.ubl
        report = rules.transform_to_string(xdm_node=self.saxon.parse_xml(xml_text=xml.decode(), encoding="UTF-8"))
        findings = etree.fromstring(report.encode()).iter("{*}failed-assert", "{*}successful-report")
        return ["".join(finding.itertext()).strip() for finding in findings]


def values(document: Any, paths: str) -> str:
    """The texts at some paths, in any namespace. A path that starts with a slash starts at the root."""
    patterns = [("." if path[0] == "/" else ".//{*}") + path.replace("/", "/{*}") for path in paths.split()]
    return "; ".join(element.text for pattern in patterns for element in document.findall(pattern))


def main(folder: Path) -> None:
    validator, terms = Validator(), {}
    for path in sorted(folder.glob("*.xml")):
        ubl = path.read_bytes()
        name, cii = facturx.get_xml_from_pdf(path.with_suffix(".pdf").read_bytes(), check_xsd=False)
        assert name == "factur-x.xml", f"{path.stem} has no attachment"
        faults = validator.faults(ubl) + validator.faults(cii)
        assert not faults, f"{path.stem}: {faults}"

        of_ubl = {term: values(etree.fromstring(ubl), paths) for term, (paths, _) in TERMS.items()}
        of_cii = {term: values(etree.fromstring(cii), paths) for term, (_, paths) in TERMS.items()}
        assert of_ubl == of_cii, (of_ubl, of_cii)
        terms[path.stem] = of_ubl

    # A wrong total must be noticed, or the rules did not run.
    for xml in (ubl, cii):
        wrong = re.sub(rb"PayableAmount[^>]*>", rb"\g<0>9", xml, count=1)
        assert any("BR-CO-16" in fault for fault in validator.faults(wrong))
    json.dump(terms, sys.stdout)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
